import { call, rpc } from '../../api/client'
import type { Secret, SecretVersion } from '../../gen/muster/v1/secrets_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { plural, revision } from '../../model/format'
import { splitList } from '../../model/labels'
import { secretValue } from '../../model/secret'
import { Action, type Submission } from '../../ui/Action'
import { Checkbox, TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'

async function valueOf({ value, file }: Submission): Promise<string> {
  const chosen = file('file')
  if (chosen?.name && value('value')) throw new Error('Give a value or a file, but not both.')
  return chosen?.name ? secretValue(await chosen.text()) : value('value')
}

function ValueFields() {
  return (
    <>
      <TextField
        label="Value"
        name="value"
        type="password"
        autoComplete="new-password"
        hint="Nobody can read it back."
      />
      <TextField label="Or a file" name="file" type="file" hint="For a value of several lines." />
      <TextField label="Note" name="note" hint="Such as the key's name at the vendor." />
    </>
  )
}

const scopeOf = ({ value }: Submission) => ({ hosts: splitList(value('hosts')), shared: value('shared') !== '' })

function ScopeFields({ secret }: { secret?: Secret }) {
  return (
    <>
      <TextField
        label="Hosts"
        name="hosts"
        required
        defaultValue={secret?.hosts.join(', ')}
        hint="Exporters may send it only to these. Separate them with commas, and use * for any part."
      />
      <TextField label="Team" name="owner" defaultValue={secret?.owner} hint="Its families may use the secret." />
      <Checkbox label="Let every team use it" name="shared" defaultChecked={secret?.shared} />
    </>
  )
}

export function NewSecret({ taken }: { taken: string[] }) {
  return (
    <Action
      label="New secret"
      variant="primary"
      title="Store a secret"
      permission={Permission.EDIT}
      run={async (form) => {
        const name = form.value('name')
        if (taken.includes(name)) throw new Error(`The secret ${name} exists. Add a version on its page.`)
        await call(rpc.setSecret, {
          ...scopeOf(form),
          name,
          value: await valueOf(form),
          owner: form.value('owner') || undefined,
          note: form.value('note'),
          idempotencyKey: form.idempotencyKey,
        })
        return `Stored ${name}. Write \${secret:${name}} in an exporter's settings.`
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <ValueFields />
      <ScopeFields />
    </Action>
  )
}

export function NewVersion({ secret: { name } }: { secret: Secret }) {
  return (
    <Action
      label="New version"
      title={`Store a new version of ${name}`}
      description="Nothing is delivered until you roll it out. Revoke the old key only after that."
      permission={Permission.EDIT}
      run={async (form) => {
        const { idempotencyKey } = form
        const request = { name, value: await valueOf(form), note: form.value('note'), idempotencyKey }
        return `Stored ${name} ${revision((await call(rpc.setSecret, request)).latest)}.`
      }}
    >
      <ValueFields />
    </Action>
  )
}

export function ChangeScope({ secret }: { secret: Secret }) {
  const { name } = secret
  return (
    <Action
      label="Change scope"
      title={`Change where ${name} may be used`}
      description="Only an admin can do this."
      permission={Permission.EDIT}
      run={async (form) => {
        const { idempotencyKey } = form
        await call(rpc.setSecret, { ...scopeOf(form), name, owner: form.value('owner'), idempotencyKey })
        return `Changed ${name}.`
      }}
    >
      <ScopeFields secret={secret} />
    </Action>
  )
}

export function Retire({ name, version: { number, connected, away } }: { name: string; version: SecretVersion }) {
  return (
    <Action
      label="Retire"
      variant="danger"
      title={`Retire ${name} ${revision(number)}`}
      description="Erases the value, so that nothing can deliver it again."
      permission={Permission.EDIT}
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.retireSecret, { name, version: number, reason: value('reason'), idempotencyKey })
        return `Retired ${name} ${revision(number)}.`
      }}
    >
      {connected + away > 0n && <Notice tone="warn">It is still on {plural(connected + away, 'agent')}.</Notice>}
      <TextField label="Reason" name="reason" autoFocus />
    </Action>
  )
}
