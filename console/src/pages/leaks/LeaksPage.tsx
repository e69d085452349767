import { useState } from 'react'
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
import { capitalize, count, duration, plural, sum, timestamp } from '../../model/format'
import {
  agentsWith,
  describeMatches,
  headline,
  isRecent,
  matchedShare,
  NOT_VERIFIED,
  toPeriod,
  VIOLATIONS,
  type Period,
} from '../../model/leaks'
import { version } from '../../model/overlay'
import { leakStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Stat } from '../../ui/Stat'
import { CertificateFiles, Gaps } from './Evidence'
import { Outdated, StartCounting, StartMasking } from './LeakActions'
import { LeakChart } from './LeakChart'
import { PeriodFilter } from './PeriodFilter'

/** A longer period changes slowly, and costs more to read. */
const SLOW_POLL_MS = 60_000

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
      actions={query.data?.overlays.length === 0 && <StartCounting />}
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
                  Roll out an overlay that counts email addresses, card numbers and tokens, to see where they leave.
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
  const { name, masks, patterns, total, period, history, families, sources, agents, unlisted } = leaks
  const isPresent = !asked.untilMs && !leaks.removed
  const { label, tone } = headline(leaks)
  return (
    <>
      <Notice
        tone={tone}
        title={label}
        action={!masks && isPresent && <StartMasking name={name} patterns={patterns} />}
      >
        <>
          <Link to={paths.overlay(name)}>{name}</Link> {version(leaks.version)} {masks ? 'masks' : 'counts'}{' '}
          {patterns.join(', ')}. {leaks.removed && <b>It has been removed, and no longer does. </b>}
          {period &&
            period.otherVersions.length > 0 &&
            `The period also had ${period.otherVersions.map(version).join(', ')}. `}
          {period &&
            `${Math.floor(period.watched * 10_000) / 100}% of agent time was watched, from ${timestamp(period.fromMs)} to ${timestamp(period.toMs)}. `}
          {period &&
            period.completeMs < period.toMs &&
            `Counts for the last ${duration(period.toMs - period.completeMs)} are still to come. `}
          {period &&
            total &&
            total.matched > 0n &&
            `In all, ${matchedShare(total)}, of which ${count(period.leaked)} should have been masked. `}
          {!period && total && total.toMs > 0n && `From ${timestamp(total.fromMs)} to ${timestamp(total.toMs)}. `}
          {total && total.masked > 0n && `The native engine masked ${plural(total.masked, 'record')}. `}
          One detector masks and counts, and a record is counted at each collector that it passes.{' '}
          {capitalize(leaks.limits)}.
        </>
      </Notice>
      {isPresent && <Outdated name={name} reason={leaks.outdated} />}
      {isPresent && (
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
      )}
      {history.length > 0 && (
        <Card
          title="Share of records that match"
          aside={period && !isFiltered && <CertificateFiles overlay={name} period={asked} />}
        >
          <LeakChart history={history} rollouts={period?.rollouts ?? []} />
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
