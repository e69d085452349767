import { Link } from 'react-router'
import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { FamilyLink } from '../components/links'
import { SelectorFilter } from '../components/SelectorFilter'
import { Unreadable } from '../components/Unreadable'
import { Readiness, type RoleReadiness, type UpgradeReadiness } from '../gen/muster/v1/upgrades_pb'
import { capitalize, count, plural, sum } from '../model/format'
import { term } from '../model/selector'
import { readinessStatus, type Status } from '../model/status'
import { upgradeTotals, worstFirst } from '../model/versions'
import { paths } from '../paths'
import { Badge } from '../ui/Badge'
import type { Column } from '../ui/DataTable'
import { Select } from '../ui/fields'
import { useUrlState } from '../ui/hooks'
import { Loaded } from '../ui/Loaded'
import { LongTable } from '../ui/LongTable'
import { Message } from '../ui/Message'
import { Empty, Notice } from '../ui/Notice'
import { Card, Page } from '../ui/Page'
import { Stat } from '../ui/Stat'

interface Issue {
  role: RoleReadiness
  status: Status
  message: string
  agents: bigint
  rows: string[]
}

const ofCollectors = (role: RoleReadiness, agents: bigint) => (role.bridge ? '–' : count(agents))

/** "Ready" is kept for roles that have an agent to upgrade, as in the totals. */
function roleStatus({ readiness, behind, bridge, versions }: RoleReadiness): Status {
  const status = readinessStatus(readiness)
  if (readiness !== Readiness.READY || behind > 0n) return status
  const isCurrent = !bridge && versions.length > 0 && versions.every(({ version }) => version)
  return { ...status, label: isCurrent ? 'up to date' : 'configs pass' }
}

const ROLE_COLUMNS: Column<RoleReadiness>[] = [
  { header: 'Family', cell: ({ family }) => <FamilyLink name={family} /> },
  { header: 'Role', cell: ({ role }) => role },
  { header: 'Result', cell: (role) => <Badge {...roleStatus(role)} /> },
  { header: 'Version in manifest', cell: ({ collectorVersion }) => collectorVersion || '–' },
  { header: 'Running', layout: 'wrap', cell: (role) => <Running role={role} /> },
  { header: 'Behind', layout: 'number', cell: (role) => ofCollectors(role, role.behind) },
  { header: 'Accept packages', layout: 'number', cell: (role) => ofCollectors(role, role.acceptPackages) },
]

const ISSUE_COLUMNS: Column<Issue>[] = [
  { header: 'Family', cell: ({ role }) => <FamilyLink name={role.family} /> },
  { header: 'Role', cell: ({ role }) => role.role },
  { header: 'Result', cell: ({ status }) => <Badge {...status} /> },
  { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
  {
    header: 'Reason',
    layout: 'wrap',
    cell: ({ message, rows }) => (
      <>
        <Message text={capitalize(message)} />
        {rows.length > 0 && <small className="block">Rows: {rows.map((key) => key || 'default').join(', ')}</small>}
      </>
    ),
  },
]

export default function VersionsPage() {
  const url = useUrlState()
  const query = useApi(
    rpc.getUpgradeReadiness,
    { selector: url.get('selector'), version: url.get('version') },
    { poll: (data) => (data?.pending ? POLL.live : POLL.slow), keepPrevious: true },
  )
  const candidates = new Set([...(query.data?.candidates ?? []), url.get('version')].filter(Boolean))
  return (
    <Page title="Versions" description="Which collectors are behind, and whether their configs work on a newer one.">
      <div className="filters">
        <SelectorFilter />
        {candidates.size > 0 && (
          <Select
            label="Upgrade to"
            options={[['', 'newest'], ...candidates]}
            value={url.get('version')}
            onChange={(event) => url.set({ version: event.target.value })}
          />
        )}
      </div>
      <Loaded query={query}>{(report) => <Report report={report} />}</Loaded>
    </Page>
  )
}

function Report({ report }: { report: UpgradeReadiness }) {
  const { version, candidate, pending } = report
  const roles = worstFirst(report.roles)
  const { agents, behind, ready, unknown, blocked } = upgradeTotals(roles)
  const unassigned = sum(report.unassigned.map((it) => it.agents))
  const problems = roles.flatMap((role) =>
    role.problems.map((problem) => ({ ...problem, role, status: readinessStatus(problem.readiness) })),
  )
  const deprecated: Status = { label: 'deprecated', tone: 'muted' }
  const deprecations = roles.flatMap((role) =>
    role.deprecations.map((message) => ({ role, status: deprecated, message, agents: role.agents, rows: [] })),
  )
  return (
    <>
      <Unreadable partitions={report.unreadable} />
      {!candidate && (
        <Notice tone="info" title="No config was tried">
          The server has no collector binary. Start it with <code>--otelcol-candidate</code>, or run{' '}
          <code>muster upgrade check --otelcol BINARY</code> on your machine.
        </Notice>
      )}
      {pending > 0n && <Notice tone="info">{`Still trying ${plural(pending, 'config')}.`}</Notice>}
      <div className="stats">
        <Stat label={candidate ? 'Candidate' : 'Newest running'} value={version || '–'} />
        <Stat label="Behind" value={behind} tone="warn" note={`of ${plural(agents, 'checked collector')}`} />
        <Stat label="Ready to upgrade" value={candidate ? ready : '–'} tone="ok" note="behind, and configs pass" />
        <Stat label="Blocked" value={candidate ? blocked : '–'} tone="bad" note="their config would break" />
        <Stat label="Unknown" value={candidate ? unknown : '–'} tone="warn" note="cannot be judged" />
        <Stat label="Not checked" value={unassigned} note="without a stable role" />
      </div>
      <p className="muted">Only connected collectors are counted, without SDKs and bridges.</p>
      <Issues title="What blocks the upgrade" issues={problems} />
      <Card title="Roles" flush>
        <LongTable
          label="Roles"
          rows={roles}
          rowId={({ family, role }) => `${family}/${role}`}
          columns={ROLE_COLUMNS}
          empty={<Empty title="No stable roles">Roll out a family first.</Empty>}
        />
      </Card>
      <Issues title="Deprecations" issues={deprecations} />
    </>
  )
}

function Issues({ title, issues }: { title: string; issues: Issue[] }) {
  if (issues.length === 0) return null
  return (
    <Card title={title} flush>
      <LongTable label={title} rows={issues} rowId={(_, index) => String(index)} columns={ISSUE_COLUMNS} />
    </Card>
  )
}

function Running({ role }: { role: RoleReadiness }) {
  if (role.bridge) return plural(role.agents, 'bridge')
  if (role.agents === 0n) return <span className="muted">no agents</span>
  return (
    <span className="inline-list">
      {role.versions.map(({ version, agents }) => (
        <Link key={version} to={paths.agents({ family: role.family, selector: term('service.version', version) })}>
          {version || 'not reported'} ({count(agents)})
        </Link>
      ))}
    </span>
  )
}
