import type { MessageInitShape } from '@bufbuild/protobuf'
import { call, rpc } from '../../api/client'
import { TenantState, type ChangeTenantRequestSchema, type Tenant } from '../../gen/muster/v1/tenants_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { revision } from '../../model/format'
import { canDelete, canStartLatest, grantBlocker } from '../../model/tenant'
import { Action, type ActionProps } from '../../ui/Action'
import { TextField } from '../../ui/fields'

export type ChangeRequest = MessageInitShape<typeof ChangeTenantRequestSchema>

export const NoteField = () => <TextField label="Note" name="note" hint="Why you make this change." />

/** Returns the text of a toast. It needs no idempotency key, because a repeated call changes nothing. */
export async function changeTenant(request: ChangeRequest, unchanged: string) {
  const { changed, tenant } = await call(rpc.changeTenant, request)
  return changed && tenant ? `${tenant.summary}.` : unchanged
}

interface ChangeProps extends Omit<ActionProps, 'run'> {
  tenant: Tenant
  change: ChangeRequest['change']
  /** The toast if the server finds nothing to change. */
  unchanged: string
}

function Change({ tenant: { name }, change, unchanged, ...action }: ChangeProps) {
  return (
    <Action
      {...action}
      permission={Permission.EDIT}
      run={({ value }) => changeTenant({ name, change, note: value('note') }, unchanged)}
    >
      <NoteField />
    </Action>
  )
}

export function RemoveStep({ tenant, step }: { tenant: Tenant; step: string }) {
  return (
    <Change
      tenant={tenant}
      change={{ case: 'remove', value: step }}
      label="Remove"
      title={`Remove ${step} from ${tenant.name}`}
      description="The step runs until the family's next rollout for tenants takes it out."
      disabledReason={grantBlocker(tenant)}
      unchanged={`${step} is already removed.`}
    />
  )
}

export function TenantActions({ tenant }: { tenant: Tenant }) {
  const { name, state, latest, source } = tenant
  return (
    <>
      {!source && canDelete(tenant) && (
        <Change
          tenant={tenant}
          change={{ case: 'delete', value: true }}
          label="Delete"
          variant="danger"
          title={`Delete ${name}`}
          description="A rollout takes all its steps out. The team's records then go only to the family's backends, without the team's filters. The grant stays."
          unchanged={`${name} is already deleted.`}
        />
      )}
      {state !== TenantState.UNUSED && (
        <Change
          tenant={tenant}
          change={{ case: 'undo', value: true }}
          label="Undo"
          title={`Undo the last change of ${name}`}
          description={
            state === TenantState.LIVE
              ? 'A rollout returns to the version before, without waiting for the next one for tenants.'
              : 'Withdraws the change. The steps that are live stay.'
          }
          unchanged="The last change is already undone."
        />
      )}
      {canStartLatest(tenant) && (
        <Change
          tenant={tenant}
          change={{ case: 'start', value: latest }}
          label={`Start ${revision(latest)}`}
          title={`Start ${revision(latest)} of ${name}`}
          description="The family's next rollout for tenants takes it."
          disabledReason={grantBlocker(tenant)}
          unchanged={`${revision(latest)} is already started.`}
        />
      )}
    </>
  )
}
