import { useMemo, useState } from 'react'
import { PipelineDiagram } from '../../components/PipelineDiagram'
import { pipelineGraph } from '../../model/pipeline'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

/** The pipelines of one role, as the text defines them. */
export function DraftPipelines({ roles }: { roles: { name: string; configs: string[] }[] }) {
  const [chosen, setChosen] = useState(0)
  const index = chosen < roles.length ? chosen : 0
  const role = roles[index]
  const graph = useMemo(() => pipelineGraph(role?.configs ?? [], undefined), [role])
  if (!role) return null
  return (
    <Card
      title="Pipelines"
      flush
      aside={
        roles.length > 1 && (
          <select aria-label="Role to draw" value={index} onChange={(event) => setChosen(Number(event.target.value))}>
            {roles.map(({ name }, position) => (
              <option key={position} value={position}>
                {name}
              </option>
            ))}
          </select>
        )
      }
    >
      {graph.nodes.length > 0 ? (
        <PipelineDiagram graph={graph} draft />
      ) : (
        <Empty title="Nothing to draw">The config has no pipelines, or is not valid YAML.</Empty>
      )}
    </Card>
  )
}
