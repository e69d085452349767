import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { Owner } from '../../components/links'
import { UsageCell } from '../../components/UsageCell'
import { Unreadable } from '../../components/Unreadable'
import type { AgentUsage } from '../../gen/muster/v1/usage_pb'
import { count, plural } from '../../model/format'
import { dataStatus } from '../../model/status'
import { CPU, MEASURES, usageOrder, usageSortKey } from '../../model/usage'
import { paths } from '../../paths'
import { Dot } from '../../ui/Badge'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Pager } from '../../ui/Pager'
import type { UsageRequest } from './request'

const COLUMNS: Column<AgentUsage>[] = [
  {
    header: 'Agent',
    cell: ({ uid, name }) => (
      <Link to={paths.agentUsage(uid)} title={name}>
        {name}
      </Link>
    ),
  },
  ...MEASURES.map((measure): Column<AgentUsage> => ({
    header: measure.label,
    layout: 'number',
    sortKey: usageSortKey(measure),
    largestFirst: true,
    cell: (usage) => <UsageCell usage={usage} measure={measure} />,
  })),
  { header: 'Delivery', cell: (usage) => <Dot {...dataStatus(usage.deliveryStatus)} /> },
  { header: 'Family', cell: ({ family, role }) => <Owner family={family} role={role} /> },
]

export function TopAgents({ request }: { request: UsageRequest }) {
  const url = useUrlState()
  const sort = usageOrder(url.get('sort')) ? url.get('sort') : `-${usageSortKey(CPU)}`
  const query = useApi(
    rpc.listTopAgents,
    { ...request, ...usageOrder(sort) },
    { poll: (data) => fleetPoll(data && data.total + data.withoutUsage), keepPrevious: true },
  )
  const { total, withoutUsage = 0n } = query.data ?? {}
  return (
    <Card
      title={total === undefined ? 'Agents' : `${plural(total, 'agent')} with metrics`}
      aside={withoutUsage > 0n && `${count(withoutUsage)} without`}
      flush
    >
      <Unreadable partitions={query.data?.unreadable} />
      <Loaded query={query}>
        {({ agents, nextPageToken }) => (
          <>
            <DataTable
              label="Top consumers"
              rows={agents}
              columns={COLUMNS}
              rowId={({ uid }) => uid}
              sort={{ value: sort, onChange: (next) => url.set({ sort: next }) }}
              empty={
                withoutUsage === 0n && (request.selector || request.family) ? (
                  <Empty title="No agents match">Change or clear the filters.</Empty>
                ) : (
                  <Empty title="No agent sends its own metrics" />
                )
              }
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
