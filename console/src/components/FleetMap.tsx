import { Link } from 'react-router'
import type { GroupAgentsResponse, GroupAgentsResponse_Group } from '../gen/muster/v1/agents_pb'
import { cellCounts } from '../model/fleetMap'
import { count } from '../model/format'
import { narrow } from '../model/selector'
import { paths, type AgentFilter } from '../paths'
import { Legend, type Segment } from '../ui/Meter'

const CELLS_MAX = 120

export function healthSegments(group: GroupAgentsResponse_Group): Segment[] {
  return [
    { label: 'unhealthy', tone: 'bad', value: group.connected - group.healthy },
    { label: 'healthy', tone: 'ok', value: group.healthy },
    { label: 'absent', tone: 'muted', value: group.agents - group.connected },
  ]
}

/** A tile for each group, with a cell for each agent, or for a share of them in a large group. */
export function FleetMap({ response, by, filter }: { response: GroupAgentsResponse; by: string; filter: AgentFilter }) {
  return (
    <ul className="fleet-map">
      {response.groups.map((group) => {
        const narrowed = narrow(filter, by, group.value)
        const link = (state: string) => (narrowed && !narrowed.state ? paths.agents({ ...narrowed, state }) : undefined)
        const segments = healthSegments(group)
        const cells = cellCounts(
          segments.map(({ value }) => Number(value)),
          CELLS_MAX,
        )
        const name = group.value || '(not set)'
        return (
          <li key={group.value}>
            <div className="row between nowrap">
              <strong className="truncate" title={name}>
                {narrowed ? <Link to={paths.agents(narrowed)}>{name}</Link> : name}
              </strong>
              <span className="muted">{count(group.agents)}</span>
            </div>
            <div className="cells" aria-hidden>
              {segments.flatMap(({ tone }, index) =>
                Array.from({ length: cells[index] ?? 0 }, (_, cell) => <i key={tone + cell} data-tone={tone} />),
              )}
            </div>
            <Legend
              segments={[
                ...segments.map((segment) => ({ ...segment, to: link(segment.label) })),
                { label: 'failed', tone: 'bad', value: group.failed, to: link('failing') },
                { label: 'drifted', tone: 'warn', value: group.drifted, to: link('drifted') },
              ]}
            />
          </li>
        )
      })}
    </ul>
  )
}
