import { useState } from 'react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import { SelectorFilter } from '../../components/SelectorFilter'
import { Unreadable } from '../../components/Unreadable'
import {
  Protection,
  type AgentLeaks,
  type FamilyLeaks,
  type LeakSource,
  type OverlayLeaks,
} from '../../gen/muster/v1/leaks_pb'
import { capitalize, count, plural, sum, timestamp } from '../../model/format'
import {
  describeAgents,
  describeMatches,
  isRecent,
  isWidenedPastMasking,
  toPeriod,
  type Period,
} from '../../model/leaks'
import { leakLabel, protectionStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { CertificateFiles, Gaps } from './Evidence'
import { Incidents } from './Incidents'
import { FirstOverlay, Outdated, StartMasking } from './LeakActions'
import { LeakChart } from './LeakChart'
import { PeriodFilter } from './PeriodFilter'
import { ExposedStarts, Scope, Verdict } from './Verdict'

/** A longer period changes slowly, and costs more to read. */
const SLOW_POLL_MS = 60_000
const AGENTS_SHOWN = 5

const familyLink = (family: string) => (family ? <FamilyLink name={family} /> : '–')

const FAMILY_COLUMNS: Column<FamilyLeaks>[] = [
  { header: 'Family', cell: ({ family }) => familyLink(family) },
  { header: 'Examined', layout: 'number', cell: ({ counts }) => count(counts?.examined ?? 0n) },
  { header: 'Matched', layout: 'number', cell: ({ counts }) => count(counts?.matched ?? 0n) },
  { header: 'Matches', layout: 'wrap', cell: ({ counts }) => describeMatches(counts) || '–' },
  { header: 'Agents', layout: 'wrap', cell: ({ counts }) => describeAgents(counts) },
]

const AGENT_COLUMNS: Column<AgentLeaks>[] = [
  { header: 'Agent', cell: ({ uid, name }) => <Link to={paths.agent(uid)}>{name || uid}</Link> },
  { header: 'Family', cell: ({ family }) => familyLink(family) },
  {
    header: 'Status',
    cell: ({ status, protection }) => <Badge label={leakLabel(status)} tone={protectionStatus(protection).tone} />,
  },
  { header: 'Examined', layout: 'number', cell: ({ examined }) => count(examined) },
  { header: 'Matched', layout: 'number', cell: ({ matched }) => count(matched) },
  { header: 'Last leak', cell: ({ lastMatchMs }) => (lastMatchMs > 0n ? timestamp(lastMatchMs) : '–') },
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
  const [openedMs] = useState(Date.now)
  const asked = toPeriod(url.get('period'), url.get('first'), url.get('last'), openedMs)
  const query = useApi(
    rpc.getLeaks,
    { selector: url.get('selector'), ...asked, history: true },
    {
      poll: (data) =>
        !isRecent(asked)
          ? SLOW_POLL_MS
          : fleetPoll(sum(data?.overlays[0]?.total?.statuses.map(({ agents }) => agents) ?? [])),
    },
  )
  return (
    <Page
      title="Leaks"
      description="Sensitive data in the records that collectors export. No record or matched value reaches Muster."
      actions={
        query.data?.overlays.length === 0 && (
          <>
            <FirstOverlay action="count" />
            <FirstOverlay action="mask" />
          </>
        )
      }
    >
      <div className="filters">
        <SelectorFilter />
        <PeriodFilter />
      </div>
      <Loaded query={query}>
        {({ overlays, unreadable }) => (
          <>
            <Unreadable partitions={unreadable} />
            {overlays.length === 0 && (
              <div className="card">
                <Empty title="Nothing is counted yet">
                  Mask email addresses, card numbers and credentials now, or first find where they leave without
                  changing any data.
                </Empty>
              </div>
            )}
            {overlays.map((leaks) => (
              <Overlay key={leaks.name} leaks={leaks} asked={asked} isFiltered={url.get('selector') !== ''} />
            ))}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Overlay({ leaks, asked, isFiltered }: { leaks: OverlayLeaks; asked: Period; isFiltered: boolean }) {
  const { name, masks, verdict, period, history, families, sources, agents, unlisted } = leaks
  const isPresent = !asked.untilMs && !leaks.removed
  const leadsWithAgents = verdict?.protection === Protection.EXPOSED || verdict?.protection === Protection.UNKNOWN
  const named = agents.length > 0 && (
    <Card title="Agents that are not clean" flush>
      <LongTable
        label={`Agents of ${name}`}
        rows={agents}
        rowId={({ uid }) => uid}
        columns={AGENT_COLUMNS}
        step={AGENTS_SHOWN}
      />
      {unlisted > 0n && <p className="pager muted">Use a selector to see {plural(unlisted, 'more agent')}.</p>}
    </Card>
  )
  return (
    <>
      <Verdict leaks={leaks} action={!masks && isPresent && <StartMasking leaks={leaks} />} />
      {period && isWidenedPastMasking(leaks, asked) && (
        <Notice tone="info">
          {`Older counts are stored in longer steps, so this period begins at ${timestamp(period.fromMs)}. Choose a later start to leave out the time before masking.`}
        </Notice>
      )}
      <Incidents overlay={name} incidents={verdict?.incidents ?? []} />
      {leadsWithAgents && named}
      {verdict && <ExposedStarts verdict={verdict} />}
      {isPresent && <Outdated name={name} reason={leaks.outdated} />}
      <Scope leaks={leaks} />
      {history.length > 0 && (
        <Card
          title="Share of records that match"
          aside={period && !isFiltered && <CertificateFiles overlay={name} period={asked} />}
        >
          <LeakChart
            history={history}
            rollouts={period?.rollouts ?? []}
            tone={verdict?.protection === Protection.EXPOSED ? 'bad' : 'info'}
          />
        </Card>
      )}
      {period && <Gaps overlay={name} period={period} />}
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
        <Card title="Matching fields" flush>
          <LongTable label={`Matching fields of ${name}`} rows={sources} rowId={sourceId} columns={SOURCE_COLUMNS} />
        </Card>
      )}
      {!leadsWithAgents && named}
      <small className="muted">
        Values that the patterns miss are neither masked nor counted. A record is counted at each collector that it
        passes. Collectors that never connected are not included. {capitalize(leaks.limits)}.
      </small>
    </>
  )
}
