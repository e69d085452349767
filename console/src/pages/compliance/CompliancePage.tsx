import { Link } from 'react-router'
import { useFleetEditDenial } from '../../api/caller'
import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import { GapGroups } from '../../components/GapGroups'
import { FamilyLink, RuleLink } from '../../components/links'
import { SelectorFilter } from '../../components/SelectorFilter'
import { Unreadable } from '../../components/Unreadable'
import type { AcceptedException } from '../../gen/muster/v1/overlay_types_pb'
import type { Compliance, Violation } from '../../gen/muster/v1/overlays_pb'
import { capitalize, count, percent, timestamp } from '../../model/format'
import { overlayKey } from '../../model/overlay'
import { causeStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { LinkButton } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Stat } from '../../ui/Stat'
import { Policies } from './Policies'

const COLUMNS: Column<Violation>[] = [
  { header: 'Agent', cell: ({ uid, name }) => <Link to={paths.agent(uid)}>{name}</Link> },
  { header: 'Family', cell: ({ family }) => (family ? <FamilyLink name={family} /> : '–') },
  { header: 'Role', cell: ({ role }) => role },
  { header: 'Rule', cell: ({ rule }) => <RuleLink rule={rule} /> },
  { header: 'Cause', cell: ({ cause }) => <Badge {...causeStatus(cause)} /> },
  { header: 'Detail', layout: 'wrap', cell: ({ detail }) => <Message text={capitalize(detail)} /> },
]

const EXCEPTION_COLUMNS: Column<AcceptedException>[] = [
  { header: 'Rule', cell: ({ rule }) => <RuleLink rule={rule} /> },
  { header: 'Family', cell: ({ family }) => (family ? <FamilyLink name={family} /> : '–') },
  { header: 'Selector', cell: ({ selector }) => (selector ? <code>{selector}</code> : '–') },
  { header: 'Until', cell: ({ untilMs }) => timestamp(untilMs).slice(0, 10) },
  { header: 'Reason', layout: 'wrap', cell: ({ reason }) => reason },
  { header: 'Agents', layout: 'number', cell: ({ agents }) => count(agents) },
  { header: 'Examples', layout: 'wrap', cell: ({ examples }) => examples.join(', ') },
]

export default function CompliancePage() {
  const url = useUrlState()
  const query = useApi(
    rpc.getCompliance,
    { selector: url.get('selector'), rule: url.get('rule'), pageSize: PAGE_SIZE, pageToken: url.get('page') },
    { poll: (data) => fleetPoll(data?.agents) },
  )
  return (
    <Page
      title="Compliance"
      description="The effective configs of running collectors, judged by every policy and stable overlay."
      actions={
        <LinkButton variant="primary" to={paths.newPolicy()} disabledReason={useFleetEditDenial()}>
          New policy
        </LinkButton>
      }
    >
      <div className="filters">
        <SelectorFilter />
        <RuleFilter />
      </div>
      <Loaded query={query}>{(compliance) => <Report compliance={compliance} />}</Loaded>
      <Policies />
    </Page>
  )
}

function RuleFilter() {
  const url = useUrlState()
  const policies = useApi(rpc.listPolicies, {}, { poll: POLL.slow }).data?.policies ?? []
  const overlays = useApi(rpc.listOverlays, {}, { poll: POLL.slow }).data?.overlays ?? []
  const rules = new Set([
    ...policies.map(({ name }) => `policy/${name}`),
    ...overlays.filter(({ stable }) => stable > 0n).map(({ name }) => overlayKey(name)),
    url.get('rule'),
  ])
  return (
    <Select
      label="Rule"
      options={[['', 'all'], ...[...rules].filter(Boolean)]}
      value={url.get('rule')}
      onChange={(event) => url.set({ rule: event.target.value })}
    />
  )
}

function Report({ compliance }: { compliance: Compliance }) {
  const { rules, agents, compliant, violating, unknown, absent, groups, violations, nextPageToken } = compliance
  // Without a rule every agent would count as compliant, which proves nothing.
  if (rules.length === 0)
    return (
      <div className="card">
        <Empty title="Nothing to check">Add a policy, or roll out an overlay.</Empty>
      </div>
    )
  return (
    <>
      <Unreadable partitions={compliance.unreadable} />
      <div className="stats">
        <Stat label="Rules" value={BigInt(rules.length)} note="policies and overlays" />
        <Stat label="Judged" value={agents} note="running collectors" />
        <Stat label="Compliant" value={compliant} tone="ok" note={percent(compliant, agents)} />
        <Stat label="Violating" value={violating} tone="bad" note="break a rule" />
        <Stat label="Unknown" value={unknown} tone="warn" note="cannot be judged" />
        {compliance.unaffected > 0n && (
          <Stat label="Unaffected" value={compliance.unaffected} note="no pipeline that an overlay selects" />
        )}
        {compliance.excepted > 0n && (
          <Stat label="Excepted" value={compliance.excepted} note="by an accepted exception" />
        )}
        <Stat label="Absent" value={absent} note="lost or left, not judged" />
      </div>
      <p className="muted">
        SDKs and stopped collectors are not judged. A collector that exports nothing breaks no rule, so this page can
        show 100% while a certificate lists that collector as an exception for not having the overlay.
      </p>
      {groups.length > 0 && (
        <Card title="Causes" flush>
          <GapGroups label="Causes" groups={groups} />
        </Card>
      )}
      <Card title="Violations" flush>
        <DataTable
          stack
          label="Violations"
          rows={violations}
          rowId={(_, index) => String(index)}
          columns={COLUMNS}
          empty={<Empty title="No violations" />}
        />
        <Pager next={nextPageToken} />
      </Card>
      {compliance.exceptions.length > 0 && (
        <Card title="Accepted exceptions" flush>
          <LongTable
            label="Accepted exceptions"
            rows={compliance.exceptions}
            rowId={(_, index) => String(index)}
            columns={EXCEPTION_COLUMNS}
          />
        </Card>
      )}
    </>
  )
}
