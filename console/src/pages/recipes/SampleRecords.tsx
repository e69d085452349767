import { useState } from 'react'
import { Bypassed } from '../../components/SampleNotices'
import type { RunSampleResponse, SampleLog, SampleOutput } from '../../gen/muster/v1/authoring_pb'
import { count, plural, printable } from '../../model/format'
import { Button } from '../../ui/Button'
import { Empty } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'

const RECORDS_FIRST = 10

/** What each exporter received of some log lines. */
export function SampleRecords({ result: { outputs, recordsRead, bypassed } }: { result: RunSampleResponse }) {
  return (
    <>
      <p role="status">The lines were read as {plural(recordsRead, 'record')}.</p>
      <Bypassed components={bypassed} />
      {outputs.length === 0 && <Empty title="No exporter of this role takes these logs" />}
      {outputs.map((output) => (
        <Exporter key={output.exporter} output={output} read={recordsRead} />
      ))}
    </>
  )
}

function Exporter({ output: { exporter, records, logs }, read }: { output: SampleOutput; read: bigint }) {
  const [shown, setShown] = useState(RECORDS_FIRST)
  const arrivals = `${plural(records, 'record arrives', 'records arrive')}, of ${count(read)} read`
  return (
    <Card title={`Exporter ${exporter}`} aside={arrivals} flush>
      {records === 0n && <Empty title="Nothing arrives" />}
      {logs.length > 0 && (
        <ul className="list sample-records" tabIndex={0} aria-label={`Records at ${exporter}`}>
          {logs.slice(0, shown).map((log, index) => (
            <li key={index}>
              <LogRecord log={log} />
            </li>
          ))}
        </ul>
      )}
      {logs.length > shown && (
        <div className="pager">
          <Button onClick={() => setShown(shown * 4)}>Show more ({count(logs.length - shown)} left)</Button>
        </div>
      )}
    </Card>
  )
}

function LogRecord({ log: { time, severity, body, attributes, resource } }: { log: SampleLog }) {
  const text = (value: string, otherwise = 'None') =>
    value ? <code className="prewrap">{printable(value)}</code> : <span className="muted">{otherwise}</span>
  const pairs = (values: Record<string, string>) =>
    Object.entries(values)
      .map(([key, value]) => `${key}: ${value}`)
      .sort()
      .join('\n')

  return (
    <Facts
      facts={{
        Time: text(time, 'Only the time at which it is read'),
        Severity: text(severity),
        Body: text(body, 'Empty'),
        Attributes: text(pairs(attributes)),
        Resource: text(pairs(resource)),
      }}
    />
  )
}
