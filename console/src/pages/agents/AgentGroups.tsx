import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { FleetMap, healthSegments } from '../../components/FleetMap'
import { AgentCount } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import type { GroupAgentsResponse_Group } from '../../gen/muster/v1/agents_pb'
import { locationKey } from '../../model/fleetMap'
import { count, plural } from '../../model/format'
import { GROUP_COLUMNS, narrow } from '../../model/selector'
import { withSearch } from '../../model/search'
import type { AgentFilter } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Meter } from '../../ui/Meter'
import { Empty } from '../../ui/Notice'
import { FilterNotices } from './FilterNotices'
import { useAttributeKeys } from './useAttributeKeys'

const TILES_MAX = 60
const ROWS_MAX = 200

function groupColumns(filter: AgentFilter, by: string): Column<GroupAgentsResponse_Group>[] {
  const counter = (
    header: string,
    field: 'agents' | 'connected' | 'healthy' | 'failed' | 'drifted',
    state?: string,
  ): Column<GroupAgentsResponse_Group> => ({
    header,
    layout: 'number',
    cell(group) {
      const narrowed = narrow(filter, by, group.value)
      // A filter has one state, so a count within a state cannot add a second one.
      const linked = state ? (narrowed && !narrowed.state ? { ...narrowed, state } : undefined) : narrowed
      return <AgentCount value={group[field]} filter={linked} />
    },
  })
  return [
    { header: by, cell: ({ value }) => value || <span className="muted">(not set)</span> },
    { header: 'Health', cell: (group) => <Meter segments={healthSegments(group)} /> },
    counter('Agents', 'agents'),
    counter('Connected', 'connected', 'connected'),
    counter('Healthy', 'healthy', 'healthy'),
    counter('Failed', 'failed', 'failing'),
    counter('Drifted', 'drifted', 'drifted'),
  ]
}

export function AgentGroups({ filter, asMap }: { filter: AgentFilter; asMap: boolean }) {
  const url = useUrlState()
  const { keys, isPending } = useAttributeKeys()
  const names = keys.map(({ key }) => key)
  const by = url.get('by') || locationKey(names)
  const query = useApi(
    rpc.groupAgents,
    { ...withSearch(filter), by, limit: asMap ? TILES_MAX : ROWS_MAX },
    { poll: (data) => fleetPoll(data?.total), enabled: !isPending || url.get('by') !== '' },
  )
  const { data } = query

  return (
    <div className="card">
      <header>
        <div className="inline-fields">
          <Select
            label="Group by"
            options={[...new Set([...GROUP_COLUMNS, ...names.sort(), by])]}
            value={by}
            onChange={(event) => url.set({ by: event.target.value })}
          />
        </div>
        {data && (
          <span className="muted">
            {plural(data.total, 'agent')} in {plural(data.totalGroups, 'group')}
            {data.totalGroups > data.groups.length && `; showing the ${count(data.groups.length)} largest`}
          </span>
        )}
      </header>
      <Unreadable partitions={query.data?.unreadable} />
      <FilterNotices filter={filter} response={data} />
      <Loaded query={query}>
        {(response) => {
          if (response.groups.length === 0) return <Empty title="No agents match" />
          if (!asMap)
            return (
              <DataTable
                label="Groups"
                rows={response.groups}
                columns={groupColumns(filter, by)}
                rowId={({ value }) => `=${value}`}
              />
            )
          return (
            <div className="card-body">
              <FleetMap response={response} by={by} filter={filter} />
            </div>
          )
        }}
      </Loaded>
    </div>
  )
}
