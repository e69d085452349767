import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import { SelectorFilter } from '../../components/SelectorFilter'
import { Unreadable } from '../../components/Unreadable'
import {
  LeakStatus,
  type AgentLeaks,
  type FamilyLeaks,
  type LeakSource,
  type OverlayLeaks,
} from '../../gen/muster/v1/leaks_pb'
import { capitalize, count, plural, sum, timestamp } from '../../model/format'
import { agentsWith, describeMatches, headline, NOT_VERIFIED, VIOLATIONS } from '../../model/leaks'
import { version } from '../../model/overlay'
import { leakStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Stat } from '../../ui/Stat'
import { Outdated, StartCounting, StartMasking } from './LeakActions'
import { LeakChart } from './LeakChart'

const PERIODS_MS: Record<string, bigint> = { '5m': 300_000n, '15m': 900_000n }

const familyLink = (family: string) => (family ? <FamilyLink name={family} /> : '–')

const FAMILY_COLUMNS: Column<FamilyLeaks>[] = [
  { header: 'Family', cell: ({ family }) => familyLink(family) },
  { header: 'Examined', layout: 'number', cell: ({ counts }) => count(counts?.examined ?? 0n) },
  { header: 'Matched', layout: 'number', cell: ({ counts }) => count(counts?.matched ?? 0n) },
  { header: 'Matches', layout: 'wrap', cell: ({ counts }) => describeMatches(counts) || '–' },
  {
    header: 'Agents',
    layout: 'wrap',
    cell: ({ counts }) =>
      counts?.statuses.map(({ status, agents }) => `${count(agents)} ${leakStatus(status).label}`).join(', '),
  },
]

const AGENT_COLUMNS: Column<AgentLeaks>[] = [
  { header: 'Agent', cell: ({ uid, name }) => <Link to={paths.agent(uid)}>{name || uid}</Link> },
  { header: 'Family', cell: ({ family }) => familyLink(family) },
  { header: 'Status', cell: ({ status }) => <Badge {...leakStatus(status)} /> },
  { header: 'Examined', layout: 'number', cell: ({ examined }) => count(examined) },
  { header: 'Matched', layout: 'number', cell: ({ matched }) => count(matched) },
  { header: 'Detail', layout: 'wrap', cell: ({ detail }) => <Message text={capitalize(detail)} /> },
]

const SOURCE_COLUMNS: Column<LeakSource>[] = [
  { header: 'Family', cell: ({ family }) => familyLink(family) },
  { header: 'Service', layout: 'wrap', cell: ({ service }) => service || '–' },
  { header: 'Signal', cell: ({ signal }) => signal },
  { header: 'Field', layout: 'wrap', cell: ({ field }) => <code>{field}</code> },
  { header: 'Pattern', cell: ({ pattern }) => pattern },
  { header: 'Matched', layout: 'number', cell: ({ matched }) => count(matched) },
  { header: 'Masked', layout: 'number', cell: ({ masked }) => count(masked) },
]

const sourceId = ({ family, service, signal, field, pattern }: LeakSource) =>
  JSON.stringify([family, service, signal, field, pattern])

export default function LeaksPage() {
  const url = useUrlState()
  const query = useApi(
    rpc.getLeaks,
    { selector: url.get('selector'), periodMs: PERIODS_MS[url.get('period')], history: true },
    { poll: (data) => fleetPoll(sum(data?.overlays[0]?.total?.statuses.map(({ agents }) => agents) ?? [])) },
  )
  return (
    <Page
      title="Leaks"
      description="Sensitive data in the records that collectors export. No record or matched value reaches Muster."
      actions={query.data?.overlays.length === 0 && <StartCounting />}
    >
      <div className="filters">
        <SelectorFilter />
        <Select
          label="Period"
          options={[
            ['', 'last hour'],
            ['15m', 'last 15 minutes'],
            ['5m', 'last 5 minutes'],
          ]}
          value={url.get('period')}
          onChange={(event) => url.set({ period: event.target.value })}
        />
      </div>
      <Loaded query={query}>
        {({ overlays, unreadable }) => (
          <>
            <Unreadable partitions={unreadable} />
            {overlays.length === 0 && (
              <div className="card">
                <Empty title="Nothing is counted yet">
                  Roll out an overlay that counts email addresses, card numbers and tokens, to see where they leave.
                </Empty>
              </div>
            )}
            {overlays.map((leaks) => (
              <Overlay key={leaks.name} leaks={leaks} />
            ))}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Overlay({ leaks }: { leaks: OverlayLeaks }) {
  const { name, masks, patterns, total, history, families, sources, agents, unlisted } = leaks
  const { label, tone } = headline(leaks)
  return (
    <>
      <Notice tone={tone} title={label} action={!masks && <StartMasking name={name} patterns={patterns} />}>
        <>
          <Link to={paths.overlay(name)}>{name}</Link> {version(leaks.version)} {masks ? 'masks' : 'counts'}{' '}
          {patterns.join(', ')}.{' '}
          {total && total.toMs > 0n && `From ${timestamp(total.fromMs)} to ${timestamp(total.toMs)}. `}
          {total &&
            total.lastFromMs > total.fromMs &&
            `The last agent's counts begin at ${timestamp(total.lastFromMs)}. `}
          {total && total.masked > 0n && `The native engine masked ${plural(total.masked, 'record')}. `}
          {capitalize(leaks.limits)}.
        </>
      </Notice>
      <Outdated name={name} reason={leaks.outdated} />
      <div className="stats">
        <Stat label="Clean" value={agentsWith(total, [LeakStatus.CLEAN])} tone="ok" note="agents without a match" />
        {masks ? (
          <Stat label="Leaking" value={agentsWith(total, VIOLATIONS)} tone="bad" note="exported a match" />
        ) : (
          <Stat label="Matched" value={agentsWith(total, [LeakStatus.MATCHED])} tone="warn" note="export matches" />
        )}
        <Stat label="Not verified" value={agentsWith(total, NOT_VERIFIED)} tone="warn" note="without whole counts" />
        <Stat label="Excepted" value={agentsWith(total, [LeakStatus.EXCEPTED])} note="by an accepted exception" />
        <Stat label="Absent" value={leaks.absent} note="lost or left" />
      </div>
      {history.length > 0 && (
        <Card title="Share of records that match">
          <LeakChart history={history} />
        </Card>
      )}
      <Card title="Families" flush>
        <LongTable
          label={`Families of ${name}`}
          rows={families}
          rowId={({ family }) => family}
          columns={FAMILY_COLUMNS}
          empty={<Empty title="No agent is in scope" />}
        />
      </Card>
      {sources.length > 0 && (
        <Card title="Sources" flush>
          <LongTable label={`Sources of ${name}`} rows={sources} rowId={sourceId} columns={SOURCE_COLUMNS} />
        </Card>
      )}
      {agents.length > 0 && (
        <Card title="Agents that are not clean" flush>
          <LongTable label={`Agents of ${name}`} rows={agents} rowId={({ uid }) => uid} columns={AGENT_COLUMNS} />
          {unlisted > 0n && <p className="pager muted">Use a selector to see {plural(unlisted, 'more agent')}.</p>}
        </Card>
      )}
    </>
  )
}
