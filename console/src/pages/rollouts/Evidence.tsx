import { AgentLink } from '../../components/AgentLinks'
import { CollectorErrors } from '../../components/CollectorErrors'
import type { AgentEvidence, CheckEvidence } from '../../gen/muster/v1/rollouts_pb'
import { describeSymptom, sampleSegments } from '../../model/evidence'
import { count, plural } from '../../model/format'
import { Message } from '../../ui/Message'
import { Legend } from '../../ui/Meter'

/** What the collectors' own metrics show for one check of one wave. */
export function Evidence({ evidence }: { evidence: CheckEvidence }) {
  const { sampled, control, controlAffected, examples, errors, errorsNotCollected, accepted, tenants } = evidence
  return (
    <div className="evidence">
      <div className="row">
        <small>{count(sampled)} sampled:</small>
        <Legend segments={sampleSegments(evidence)} />
        <small className="control">
          {control > 0
            ? `Control group: ${count(controlAffected)} of ${plural(control, 'agent')} affected`
            : 'No control group'}
        </small>
      </div>
      {tenants.map(({ team, detail }, index) => (
        <p key={index}>
          The change of team <b>{team}</b> failed: <Message text={detail} />
        </p>
      ))}
      {examples.map((example) => (
        <Example key={example.uid} example={example} />
      ))}
      {errors.length > 0 && <CollectorErrors errors={errors} />}
      {errorsNotCollected && <p className="muted">Collectors' errors are not collected.</p>}
      {accepted && <p className="muted">An operator resumed the rollout despite this failure.</p>}
    </div>
  )
}

function Example({ example: { uid, symptom, before, after } }: { example: AgentEvidence }) {
  const { label, shownBy } = describeSymptom(symptom)
  return (
    <p className="row">
      <span>
        <AgentLink uid={uid} /> {label}
      </span>
      {after &&
        shownBy.map(({ label: name, value, format }) => (
          <span key={name} className="pill">
            {name} {before && `${format(value(before))} → `}
            <b>{format(value(after))}</b>
          </span>
        ))}
    </p>
  )
}
