import { useState } from 'react'
import { call, rpc } from '../api/client'
import { Permission } from '../gen/muster/v1/types_pb'
import { parseLabels } from '../model/labels'
import { Action } from '../ui/Action'
import { Button } from '../ui/Button'
import { Select, TextArea, TextField } from '../ui/fields'
import { Notice } from '../ui/Notice'
import { Snippet } from '../ui/Snippet'
import { parseList, ROLES_HINT } from './AcceptToken'

const DAY_S = 24 * 3600
const LIFETIMES: [string, string][] = [
  [String(DAY_S), 'In 1 day'],
  ...[7, 30, 90, 365].map((days): [string, string] => [String(days * DAY_S), `In ${days} days`]),
  ['0', 'Never'],
]

const KINDS: Record<string, { hint: string; days: number }> = {
  agent: { hint: 'Shared by collectors. They are refused once it expires, so rotate it before.', days: 365 },
  enrolment: { hint: 'Lets a host get a credential of its own, with muster enroll.', days: 7 },
  operator: { hint: 'For a person or a pipeline that uses the console, the CLI or the API.', days: 90 },
}

const ROLES: Record<string, string> = {
  viewer: 'Reads everything except secrets.',
  editor: 'Changes configs and agents, and runs rollouts.',
  approver: "Approves other operators' changes, sets freezes and runs rollouts.",
  admin: 'Can do everything, including managing tokens and skipping approvals.',
}

export interface Issued {
  name: string
  secret: string
}

export function SecretNotice({
  label = 'secret',
  issued,
  onDone,
}: {
  label?: string
  issued: Issued
  onDone: () => void
}) {
  return (
    <Notice
      tone="ok"
      title={`Copy the ${label} of ${issued.name} now. It is shown only once.`}
      action={<Button onClick={onDone}>Done</Button>}
    >
      <Snippet label="secret" text={issued.secret} />
    </Notice>
  )
}

export function NewToken({ onSecret }: { onSecret: (issued: Issued) => void }) {
  return (
    <Action
      label="Create token"
      variant="primary"
      title="Create a token"
      permission={Permission.MANAGE_TOKENS}
      run={async ({ value, idempotencyKey }) => {
        const [name, kind, role, team] = [value('name'), value('kind'), value('role'), value('team')]
        const access =
          kind !== 'operator'
            ? { labels: { ...parseLabels(value('labels')), ...(team && { team }) }, accept: parseList(value('accept')) }
            : team
              ? { teamRole: `${role}@${team}` }
              : { role }
        const expiresInS = BigInt(value('expires'))
        const { secret } = await call(rpc.createToken, { name, kind, ...access, expiresInS, idempotencyKey })
        onSecret({ name, secret })
        return undefined
      }}
    >
      <Fields />
    </Action>
  )
}

function Fields() {
  const [kind, setKind] = useState('agent')
  const [role, setRole] = useState('viewer')
  const forOperator = kind === 'operator'
  return (
    <>
      <TextField label="Name" name="name" required autoFocus />
      <Select
        label="Kind"
        name="kind"
        hint={KINDS[kind]?.hint}
        options={Object.keys(KINDS)}
        value={kind}
        onChange={(event) => setKind(event.target.value)}
      />
      {forOperator ? (
        <Select
          label="Role"
          name="role"
          hint={ROLES[role]}
          options={Object.keys(ROLES)}
          value={role}
          onChange={(event) => setRole(event.target.value)}
        />
      ) : (
        <TextArea
          label="Labels"
          name="labels"
          hint="One key=value per line. Every agent that uses the token gets them."
        />
      )}
      {!forOperator && <TextField label="Accepted by" name="accept" hint={`Optional. ${ROLES_HINT}`} />}
      <TextField
        label="Team"
        name="team"
        hint={
          forOperator
            ? "Limits the role to this team's agents and families. Empty: the whole fleet."
            : 'The agents belong to this team. Optional.'
        }
      />
      <Select
        key={kind}
        label="Expires"
        name="expires"
        options={LIFETIMES}
        defaultValue={String((KINDS[kind]?.days ?? 0) * DAY_S)}
      />
    </>
  )
}
