const TERMS = new Map([
  ['Family', 'A set of collector configs that you review and roll out together.'],
  ['Role', 'One config of a family, with the selector of the agents that get it.'],
  ['Roles', 'Each role is one config, with the selector of the agents that get it.'],
  ['Revision', 'One saved state of a family or an overlay. Saving delivers nothing.'],
  ['Stable', 'The last revision whose rollout completed. New agents get it.'],
  ['Target', 'The revision that is being rolled out, or else the stable one.'],
  ['Latest', 'The revision that was saved last. It may not run anywhere.'],
  ['Precedence', 'If several families match an agent, the one with the highest number configures it.'],
  ['Converged', 'The agent has applied its config, is healthy, and reports that it runs it.'],
  ['Owned', 'The agents that this family configures, connected or not.'],
  ['Overlay', 'Adds components, such as masking, to many families. Their teams cannot remove it.'],
  ['Tenant', "The steps that one team applies to its own records on another team's collectors."],
  ['Grant', "The namespaces and paths whose records are the team's. The owner of the family sets them."],
  ['Plan', 'The waves of a rollout, and the gate that each must pass.'],
  ['Stage', "A group of families that an overlay's rollout updates together."],
  ['Soak', "How long a wave's gate must keep passing before the next wave starts."],
  ['Members', 'The agents that the rollout covers.'],
  ['Absent', 'Agents that were not connected at the start. They are updated when they return.'],
  ['Late joiners', 'Agents that appeared after the start. They are updated after the last wave.'],
])

/** A label, which explains itself on hover if it is one of Muster's terms. */
export function Term({ name }: { name: string }) {
  const meaning = TERMS.get(name)
  return meaning ? (
    <span className="term" title={meaning}>
      {name}
    </span>
  ) : (
    name
  )
}
