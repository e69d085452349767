import { TestOutcome, type LeakTestResult } from '../gen/muster/v1/overlay_types_pb'
import { capitalize, count, plural, shortHash } from '../model/format'
import { testStatus } from '../model/status'
import { Badge } from '../ui/Badge'
import type { Column } from '../ui/DataTable'
import { LongTable } from '../ui/LongTable'
import { Message } from '../ui/Message'
import { Card } from '../ui/Page'
import { Chips } from './Chips'
import { FamilyLink, RuleLink } from './links'

const WORST_FIRST = [TestOutcome.FAILED, TestOutcome.INCONCLUSIVE, TestOutcome.NOT_TESTED, TestOutcome.PASSED]

const COLUMNS: Column<LeakTestResult>[] = [
  { header: 'Family', cell: ({ family }) => <FamilyLink name={family} /> },
  { header: 'Role', cell: ({ role }) => role },
  {
    header: 'Value',
    layout: 'wrap',
    cell: ({ value, origin, keeps }) => (
      <>
        <code className="block">{value}</code>
        <small>
          {keeps ? 'Must be kept' : 'Must not be exported'}, required by{' '}
          {/* Compliance does not know a policy that has only tests. */}
          {origin.startsWith('policy/') ? origin : <RuleLink rule={origin} />}
        </small>
      </>
    ),
  },
  { header: 'Result', cell: ({ outcome }) => <Badge {...testStatus(outcome)} /> },
  { header: 'Detail', layout: 'wrap', cell: (test) => <Detail test={test} /> },
]

export function LeakTests({ tests }: { tests: LeakTestResult[] }) {
  if (tests.length === 0) return null
  const passed = tests.filter(({ outcome }) => outcome === TestOutcome.PASSED).length
  const run = tests.filter(({ outcome }) => outcome !== TestOutcome.NOT_TESTED).length
  const tally = [
    run > 0 && `${count(passed)} of ${count(run)} passed`,
    run < tests.length && `${count(tests.length - run)} not run`,
  ]
  const binaries = new Set(
    tests.flatMap(({ binary }) => (binary ? [`${binary.version || binary.name} (${shortHash(binary.sha256)})`] : [])),
  )
  const accepted = [...new Set(tests.flatMap((test) => test.accepted))]
  const bypassed = [...new Set(tests.flatMap((test) => test.bypassed))]
  const table = (
    <LongTable
      label="Leak tests"
      rows={tests.toSorted((a, b) => WORST_FIRST.indexOf(a.outcome) - WORST_FIRST.indexOf(b.outcome))}
      rowId={(_, index) => String(index)}
      columns={COLUMNS}
    />
  )
  return (
    <Card title="Leak tests" aside={tally.filter(Boolean).join(', ')} flush>
      {passed < run ? (
        table
      ) : (
        <>
          <details className="folded">
            <summary>Show {plural(tests.length, passed === tests.length ? 'passed test' : 'test')}</summary>
            {table}
          </details>
          {accepted.length > 0 && <p className="pager muted">Accepted leaks: {accepted.join(', ')}</p>}
          {bypassed.length > 0 && <p className="pager muted">Not run: {bypassed.join(', ')}</p>}
        </>
      )}
      {binaries.size > 0 && <p className="pager muted">Tested with {[...binaries].join(', ')}.</p>}
    </Card>
  )
}

function Detail({ test: { detail, leaks, accepted, bypassed } }: { test: LeakTestResult }) {
  return (
    <>
      <Message text={capitalize(detail)} />
      {leaks.map(({ exporter, fields }) => (
        <div key={exporter}>
          <code>{exporter}</code> <Chips items={fields} />
        </div>
      ))}
      {accepted.length > 0 && <div className="muted">Accepted leaks: {accepted.join(', ')}</div>}
      {bypassed.length > 0 && <div className="muted">Not run: {bypassed.join(', ')}</div>}
    </>
  )
}
