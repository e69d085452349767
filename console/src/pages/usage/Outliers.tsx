import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { Unreadable } from '../../components/Unreadable'
import { UsageMetric, type UsageOutlier } from '../../gen/muster/v1/usage_pb'
import { count, plural } from '../../model/format'
import { CPU, MEMORY, rate } from '../../model/usage'
import { paths } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Pager } from '../../ui/Pager'
import { Sparkline } from '../../ui/Sparkline'
import type { UsageRequest } from './request'

const measureOf = ({ metric }: UsageOutlier) => (metric === UsageMetric.CPU ? CPU : MEMORY)

const COLUMNS: Column<UsageOutlier>[] = [
  {
    header: 'Agent',
    cell: ({ agent }) =>
      agent && (
        <Link to={paths.agentUsage(agent.uid)} title={agent.name}>
          {agent.name}
        </Link>
      ),
  },
  { header: 'Finding', layout: 'wrap', cell: ({ explanation }) => <strong>{explanation}</strong> },
  {
    header: 'Uses',
    layout: 'number',
    cell: (outlier) => (
      <span className="trend">
        {measureOf(outlier).format(outlier.value)}
        <Sparkline values={outlier.agent?.history.map(measureOf(outlier).value) ?? []} tone="warn" />
      </span>
    ),
  },
  { header: 'Peers use', layout: 'number', cell: (outlier) => measureOf(outlier).format(outlier.expected) },
  { header: 'Throughput', layout: 'number', cell: ({ throughput }) => rate(throughput) },
  { header: 'Peer group', cell: ({ peerGroup }) => <span title={peerGroup}>{peerGroup}</span> },
]

function NoOutliers({ compared, notCompared }: { compared: bigint; notCompared: bigint }) {
  if (compared > 0n) return <Empty title="No outliers">Every compared agent uses about as much as its peers.</Empty>
  return (
    <Empty title="No agents to compare">
      {notCompared > 0n ? 'They have too little history or too few peers.' : 'No agent sends its own metrics.'}
    </Empty>
  )
}

export function Outliers({ request }: { request: UsageRequest }) {
  const query = useApi(rpc.listOutliers, request, { poll: (data) => fleetPoll(data?.compared), keepPrevious: true })
  const { data } = query
  return (
    <Card
      title={data ? plural(data.total, 'outlier') : 'Outliers'}
      aside={
        data &&
        `${plural(data.compared, 'agent')} compared${data.notCompared > 0n ? `, ${count(data.notCompared)} with too little history or too few peers` : ''}`
      }
      flush
    >
      <Unreadable partitions={query.data?.unreadable} />
      <Loaded query={query}>
        {({ outliers, nextPageToken, compared, notCompared }) => (
          <>
            <DataTable
              stack
              label="Outliers"
              rows={outliers}
              columns={COLUMNS}
              rowId={({ agent, metric }) => `${agent?.uid}/${metric}`}
              empty={<NoOutliers compared={compared} notCompared={notCompared} />}
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
