import { Link } from 'react-router'
import { call, rpc } from '../../api/client'
import type { Incident } from '../../gen/muster/v1/leaks_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { capitalize, count, timestamp } from '../../model/format'
import { protectionStatus } from '../../model/status'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import type { Column } from '../../ui/DataTable'
import { TextArea } from '../../ui/fields'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Card } from '../../ui/Page'

const NAMED_MAX = 3
const SHOWN = 5

export function Incidents({ overlay, incidents }: { overlay: string; incidents: Incident[] }) {
  if (incidents.length === 0) return null

  const columns: Column<Incident>[] = [
    { header: 'Verdict', cell: ({ protection }) => <Badge {...protectionStatus(protection)} /> },
    { header: 'What happened', layout: 'wrap', cell: (incident) => <Account incident={incident} /> },
    { header: 'When', cell: (incident) => <Times incident={incident} /> },
    { header: 'Agents', cell: (incident) => <Agents incident={incident} /> },
    { header: 'Records', layout: 'number', cell: ({ records }) => (records ? count(records) : 'not counted') },
    { header: 'Action', cell: (incident) => <Explain overlay={overlay} incident={incident} /> },
  ]
  return (
    <Card title="Incidents" flush>
      <LongTable
        label={`Incidents of ${overlay}`}
        rows={incidents}
        rowId={({ id }) => id}
        columns={columns}
        step={SHOWN}
      />
    </Card>
  )
}

function Account({ incident: { detail, remedy, explanations } }: { incident: Incident }) {
  return (
    <>
      <Message text={capitalize(detail) + (remedy ? `. To end it, ${remedy}.` : '.')} />
      {explanations.map(({ by, text, atMs }) => (
        <div key={atMs} className="muted">
          Explained by {by}: {text}
        </div>
      ))}
    </>
  )
}

function Times({ incident: { fromMs, toMs, ongoing, intermittent } }: { incident: Incident }) {
  return (
    <>
      <div>{timestamp(fromMs)}</div>
      <div>{ongoing ? <b>Ongoing</b> : `to ${timestamp(toMs)}`}</div>
      {intermittent && <div className="muted">with pauses</div>}
    </>
  )
}

function Agents({ incident: { agents, agentCount, hasUnnamedAgents } }: { incident: Incident }) {
  if (agentCount === 0n) return 'unknown'

  const named = agents.slice(0, NAMED_MAX)
  const more = agentCount - BigInt(named.length)
  return (
    <>
      {named.map(({ uid, name }) => (
        <div key={uid}>
          <Link to={paths.agent(uid)}>{name || uid}</Link>
        </div>
      ))}
      {more > 0n && `and ${hasUnnamedAgents ? 'over ' : ''}${count(more)} more`}
    </>
  )
}

function Explain({ overlay, incident: { id, explanations } }: { overlay: string; incident: Incident }) {
  return (
    <Action
      label="Explain"
      title={`Explain ${id}`}
      description="The explanation is audited, and appears in certificates. It changes no verdict."
      permission={Permission.MOVE_ROLLOUT}
      wholeFleet
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.explainIncident, { overlay, id, text: value('text'), idempotencyKey })
        return 'Explanation saved'
      }}
    >
      <TextArea label="Explanation" name="text" defaultValue={explanations[0]?.text} required autoFocus />
    </Action>
  )
}
