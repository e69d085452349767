import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { FamilyFilter } from '../../components/FamilyFilter'
import { SelectorFilter } from '../../components/SelectorFilter'
import { ThroughputChart } from '../../components/ThroughputChart'
import { Unreadable } from '../../components/Unreadable'
import { FlowNodeKind, type FlowMap } from '../../gen/muster/v1/usage_pb'
import {
  agentsOfFlow,
  flowsOf,
  isExport,
  lacksBytes,
  marks,
  signalRate,
  targetOf,
  totalBytes,
  type Flow,
} from '../../model/flows'
import { capitalize, count, plural, printable } from '../../model/format'
import { BYTES_HINT, rate } from '../../model/usage'
import { paths, type AgentFilter } from '../../paths'
import { Badge, Dot } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'
import { FlowDiagram } from './FlowDiagram'
import { VolumeView } from './VolumeView'

const VIEWS = { map: 'Map', all: 'All flows', volume: 'Volume' }
const NODES_MAX = 1000

interface Props {
  map: FlowMap
  /** The list of these agents. Without a filter, the view in which nothing is folded. */
  href: (agents?: AgentFilter) => string
}

export default function FlowsPage() {
  const view = useTab('view', VIEWS)
  return (
    <Page
      title="Flows"
      description={
        view === 'volume'
          ? 'How much each team, source and destination has sent, by UTC day.'
          : 'Where telemetry comes from and goes, in records per second.'
      }
      actions={<Tabs compact label="View" param="view" options={VIEWS} />}
    >
      {view === 'volume' ? <VolumeView /> : <LiveFlows view={view} />}
    </Page>
  )
}

function LiveFlows({ view }: { view: 'map' | 'all' }) {
  const url = useUrlState()
  const scope = { selector: url.get('selector'), family: url.get('family') }
  const query = useApi(
    rpc.getFlows,
    { ...scope, limit: view === 'all' ? NODES_MAX : 0 },
    { poll: (map) => fleetPoll(map?.agents) },
  )
  const href = (agents?: AgentFilter) => (agents ? paths.agents({ ...scope, ...agents }) : url.href({ view: 'all' }))
  return (
    <>
      <div className="filters" role="search">
        <SelectorFilter />
        <FamilyFilter />
      </div>
      <Loaded query={query}>
        {(map) => (
          <>
            <Unreadable partitions={map.unreadable} />
            {view === 'map' && map.edges.length > 0 && !query.isPlaceholderData && (
              <Card title="Sources, roles and destinations" aside={<Legend />} flush>
                <FlowDiagram map={map} href={href} />
              </Card>
            )}
            <Omissions map={map} href={href} />
            <History map={map} {...scope} />
            <FlowTable map={map} href={href} />
          </>
        )}
      </Loaded>
    </>
  )
}

/** The server keeps a history for whole families, and not for a role or a selector. */
function History({ map, selector, family }: { map: FlowMap; selector: string; family: string }) {
  const url = useUrlState()
  if (selector || /[/(]/.test(family)) return null

  const destination = url.get('destination')
  const destinations = map.nodes.filter(({ kind, folded }) => kind === FlowNodeKind.DESTINATION && folded === 0)
  const names = new Set([...destinations.map(({ name }) => name), destination].filter(Boolean))
  return (
    <>
      <div className="filters">
        <Select
          label="Destination"
          options={[['', 'All'], ...[...names].map((name): [string, string] => [name, printable(name)])]}
          value={destination}
          onChange={(event) => url.set({ destination: event.target.value })}
        />
      </div>
      <ThroughputChart family={family} destination={destination} />
    </>
  )
}

function Legend() {
  return (
    <>
      <Dot tone="bad" label="failing to deliver" />
      <Dot tone="warn" label="backlog, stopped source or not masked" />
      <span>dashed: rate unknown</span>
    </>
  )
}

function Omissions({ map, href }: Props) {
  const { agents, measured, unknownConfig } = map
  return (
    <>
      {measured < agents && (
        <p className="muted">
          The rates of {count(agents - measured)} of {plural(agents, 'connected agent')} are unknown.
        </p>
      )}
      {flowsOf(map).some(lacksBytes) && (
        <p className="muted">
          <Message text={BYTES_HINT} />
        </p>
      )}
      {unknownConfig > 0n && (
        <p className="muted">
          Not shown:{' '}
          <Link to={href({ state: 'connected', unknown: 'yes' })}>
            {plural(unknownConfig, 'agent')} whose config is unknown
          </Link>
          .
        </p>
      )}
    </>
  )
}

function FlowTable({ map, href }: Props) {
  const rates = ['logs', 'metrics', 'traces'].map((signal): Column<Flow> => ({
    header: capitalize(signal),
    layout: 'number',
    cell: ({ traffic }) => signalRate(traffic, signal),
  }))
  const notes = (flow: Flow) => {
    const agents = agentsOfFlow(flow)
    return (
      <span className="row">
        {marks(flow.traffic).map((mark) => (
          <Link key={mark.tone} to={href(agents && { ...agents, ...mark.filter })}>
            <Badge {...mark} />
          </Link>
        ))}
        {flow.traffic?.failed ? `${rate(flow.traffic.failed)} failed` : ''}
      </span>
    )
  }
  return (
    <Card title="Rates" flush>
      <LongTable
        label="Rates"
        rows={flowsOf(map).sort((a, b) => b.from.kind - a.from.kind)}
        rowId={({ source, target }) => `${source} ${target}`}
        empty={<Empty title="No flows">No connected agent here has a pipeline that receives or exports data.</Empty>}
        columns={[
          { header: 'From', layout: 'wrap', cell: ({ from }) => printable(from.name) },
          { header: 'To', layout: 'wrap', cell: (flow) => printable(targetOf(flow)) },
          {
            header: 'Agents',
            layout: 'number',
            cell: (flow) => <Link to={href(agentsOfFlow(flow))}>{count(flow.traffic?.agents ?? 0n)}</Link>,
          },
          ...rates,
          {
            header: 'Bytes',
            layout: 'number',
            cell: (flow) => isExport(flow) && (totalBytes(flow.traffic) ?? 'unknown'),
          },
          { header: 'Notes', cell: notes },
        ]}
      />
    </Card>
  )
}
