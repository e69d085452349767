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

/** These agents are already in the legend under their health, so they get a line of their own. */
function ConfigProblems({
  group,
  link,
}: {
  group: GroupAgentsResponse_Group
  link: (state: string) => string | undefined
}) {
  const problems = [
    { text: `${count(group.failed)} failed`, agents: group.failed, to: link('failing') },
    { text: `${count(group.drifted)} drifted`, agents: group.drifted, to: link('drifted') },
  ].filter(({ agents }) => agents > 0n)
  if (problems.length === 0) return null
  return (
    <p className="of-these">
      In this group,{' '}
      {problems.map(({ text, to }, index) => (
        <span key={text}>
          {index > 0 && ' and '}
          {to ? <Link to={to}>{text}</Link> : text}
        </span>
      ))}
    </p>
  )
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
            <div>
              <Legend segments={segments.map((segment) => ({ ...segment, to: link(segment.label) }))} />
              <ConfigProblems group={group} link={link} />
            </div>
          </li>
        )
      })}
    </ul>
  )
}
