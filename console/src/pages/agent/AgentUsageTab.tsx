import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { useReadsFamily } from '../../components/useReadsFamily'
import { NoUsageReason, UsageComponentKind, type AgentUsage, type ComponentUsage } from '../../gen/muster/v1/usage_pb'
import { capitalize, plural } from '../../model/format'
import { enumLabel } from '../../model/status'
import {
  ACCEPTED,
  byteRate,
  BYTES,
  BYTES_HINT,
  CPU,
  FAILED,
  fill,
  isCounted,
  MEMORY,
  noUsageLabel,
  QUEUE,
  rate,
  SENT,
} from '../../model/usage'
import { paths } from '../../paths'
import { LinkButton } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { Loaded } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Losses } from './Losses'
import { OutlierNotices } from './OutlierNotices'
import { UsageChart } from './UsageChart'

const COLUMNS: Column<ComponentUsage>[] = [
  { header: 'Component', cell: ({ id }) => <code title={id}>{id}</code> },
  { header: 'Kind', cell: ({ kind }) => enumLabel(UsageComponentKind, kind) },
  { header: 'Signal', cell: ({ signal }) => signal },
  { header: 'In', layout: 'number', cell: ({ incoming }) => rate(incoming) },
  { header: 'Out', layout: 'number', cell: ({ outgoing }) => rate(outgoing) },
  {
    header: 'Bytes',
    layout: 'number',
    cell: ({ kind, bytes }) => kind === UsageComponentKind.EXPORTER && byteRate(bytes),
  },
  {
    header: 'Failed',
    layout: 'number',
    cell: ({ kind, failed }) =>
      kind !== UsageComponentKind.PROCESSOR && <span className={failed > 0 ? 'bad' : 'muted'}>{rate(failed)}</span>,
  },
  {
    header: 'Queue',
    layout: 'number',
    cell: ({ kind, queueFill }) => kind === UsageComponentKind.EXPORTER && fill(queueFill),
  },
]

export function AgentUsageTab({ uid }: { uid: string }) {
  const query = useApi(rpc.getAgentUsage, { uid })
  return (
    <Loaded query={query}>
      {({ usage, outliers, components, omittedComponents, losses }) =>
        usage && (
          <>
            {!usage.current && <NoUsage usage={usage} />}
            <OutlierNotices outliers={outliers} />
            <Losses losses={losses} />
            {usage.history.length > 0 && <Charts usage={usage} />}
            {usage.current && components.length > 0 && (
              <Card
                title="Components"
                aside={omittedComponents > 0 && `${plural(omittedComponents, 'more is', 'more are')} not listed`}
                flush
              >
                <DataTable label="Components" rows={components} columns={COLUMNS} rowId={(_, index) => String(index)} />
              </Card>
            )}
          </>
        )
      }
    </Loaded>
  )
}

function NoUsage({ usage: { reason, reasonText, family } }: { usage: AgentUsage }) {
  const readable = useReadsFamily(family)
  const broken = [NoUsageReason.NOT_ARRIVING, NoUsageReason.WRONG_TOKEN, NoUsageReason.OWN_INSTANCE_ID].includes(reason)
  return (
    <Notice
      tone={broken ? 'warn' : 'info'}
      title={`No current metrics: ${noUsageLabel(reason)}`}
      action={
        reason === NoUsageReason.NOT_CONFIGURED &&
        family &&
        readable && <LinkButton to={paths.family(family)}>Open the family</LinkButton>
      }
    >
      {capitalize(reasonText)}
    </Notice>
  )
}

function Charts({ usage: { history } }: { usage: AgentUsage }) {
  const withBytes = history.filter((it) => isCounted(BYTES, it))
  return (
    <>
      <div className="grid-2">
        <UsageChart title="CPU" history={history} series={[{ ...CPU, tone: 'info' }]} />
        <UsageChart title="Memory" history={history} series={[{ ...MEMORY, tone: 'info' }]} />
        <UsageChart
          title="Records"
          history={history}
          series={[
            { ...ACCEPTED, tone: 'info' },
            { ...SENT, tone: 'ok', dashed: true },
            { ...FAILED, tone: 'bad' },
          ]}
        />
        <UsageChart title="Fullest queue" history={history} series={[{ ...QUEUE, tone: 'info' }]} />
        {withBytes.length > 0 && <UsageChart title="Bytes" history={withBytes} series={[{ ...BYTES, tone: 'info' }]} />}
      </div>
      <small>
        Times are UTC. Older intervals are merged, and a break in a line is a restart or missing exports. Records are
        spans, metric points and logs. 1000m is one core. {withBytes.length === 0 && <Message text={BYTES_HINT} />}
      </small>
    </>
  )
}
