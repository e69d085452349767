import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { Unreadable } from '../../components/Unreadable'
import type { CoverageReport, Expectation } from '../../gen/muster/v1/coverage_pb'
import { GAPS } from '../../model/coverage'
import { capitalize, percent, plural } from '../../model/format'
import { gapStatus } from '../../model/status'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE } from '../../ui/Pager'
import { Stat } from '../../ui/Stat'
import { DeclareCount, UploadHosts } from './Declare'
import { Environments } from './Environments'
import { Expectations } from './Expectations'
import { Gaps } from './Gaps'

const poll = (report: CoverageReport | undefined) =>
  fleetPoll(report && (report.total?.expected ?? 0n) + report.undeclared)

export default function CoveragePage() {
  const query = useApi(rpc.listExpectations, {})
  return (
    <Page
      title="Coverage"
      description="The collectors that should report, compared with those that do."
      actions={
        <>
          <DeclareCount />
          <UploadHosts />
        </>
      }
    >
      <Loaded query={query}>
        {({ expectations }) =>
          expectations.length > 0 ? (
            <Report expectations={expectations} />
          ) : (
            <div className="card">
              <Empty title="Nothing is declared yet">
                Muster knows only the collectors that have connected. To find the others, declare a count or upload a
                host list.
              </Empty>
            </div>
          )
        }
      </Loaded>
    </Page>
  )
}

function Report({ expectations }: { expectations: Expectation[] }) {
  const url = useUrlState()
  const filtered = useApi(
    rpc.getCoverage,
    {
      expectation: url.get('expectation'),
      environment: url.get('environment'),
      kinds: GAPS.filter(({ id }) => id === url.get('kind')).map(({ kind }) => kind),
      pageSize: PAGE_SIZE,
      pageToken: url.get('page'),
    },
    { poll, keepPrevious: true },
  )
  // Without filters this is the same query, and is sent once.
  const whole = useApi(rpc.getCoverage, { pageSize: PAGE_SIZE }, { poll })
  return (
    <Loaded query={whole}>
      {(report) => (
        <>
          <Unreadable partitions={report.unreadable} />
          <Totals report={report} />
          <Environments environments={report.environments} />
          <Gaps query={filtered} whole={report} />
          <Expectations expectations={expectations} groups={report.expectations} />
        </>
      )}
    </Loaded>
  )
}

function Totals({ report: { total, undeclared } }: { report: CoverageReport }) {
  const url = useUrlState()
  const { expected = 0n, covered = 0n } = total ?? {}
  return (
    <div className="stats">
      <Stat label="Expected" value={expected} note={`${plural(undeclared, 'agent')} undeclared`} />
      <Stat label="Covered" value={covered} tone="ok" note={`${percent(covered, expected)} of expected`} />
      {GAPS.map(({ id, kind, note }) => (
        <Stat
          key={id}
          label={capitalize(id)}
          value={total?.[id] ?? 0n}
          tone={gapStatus(kind).tone === 'muted' ? undefined : gapStatus(kind).tone}
          note={note}
          to={url.href({ kind: id, environment: '', expectation: '' })}
        />
      ))}
    </div>
  )
}
