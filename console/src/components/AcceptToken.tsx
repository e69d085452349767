import { call, rpc } from '../api/client'
import { Permission, ReasonKind, type Reason } from '../gen/muster/v1/types_pb'
import { Action } from '../ui/Action'
import { TextField } from '../ui/fields'
import { Notice } from '../ui/Notice'

export const ROLES_HINT = 'FAMILY/ROLE, or FAMILY for all its roles. Separate several with commas.'

export const parseList = (text: string) => text.split(/[\s,]+/).filter(Boolean)

interface Props {
  token: string
  /** The form starts with these. */
  roles?: string
  /** The dialog also offers to withdraw the token. */
  withdrawable?: boolean
  disabledReason?: string
}

export function AcceptToken({ token, roles, withdrawable, disabledReason }: Props) {
  return (
    <Action
      label="Accept"
      alternativeLabel={withdrawable ? 'Withdraw' : undefined}
      title={`Accept the token ${token}`}
      description="Every holder of the token can then get the configs of these roles, with their secrets."
      permission={Permission.EDIT}
      wholeFleet
      disabledReason={disabledReason}
      run={async ({ value, alternative }) => {
        await call(rpc.acceptToken, { name: token, roles: parseList(value('roles')), withdraw: alternative })
        return `${alternative ? 'Withdrew' : 'Accepted'} ${token}.`
      }}
    >
      {/* With a second button, Enter in a text field would withdraw the token. */}
      <TextField
        label="Roles"
        name="roles"
        hint={ROLES_HINT}
        defaultValue={roles}
        required
        autoFocus
        onKeyDown={(event) => withdrawable && event.key === 'Enter' && event.preventDefault()}
      />
    </Action>
  )
}

/** Shown on an agent that gets no config because of its token. */
export function WaitingToken({ conditions }: { conditions: Reason[] }) {
  const waiting = conditions.find(({ kind }) => kind === ReasonKind.TOKEN_NOT_ACCEPTED)
  if (!waiting) return null

  const role = `${waiting.family}/${waiting.detail}`
  return (
    <Notice
      tone="warn"
      title={`The role ${role} has not accepted the token ${waiting.name}`}
      action={<AcceptToken token={waiting.name} roles={role} />}
    >
      The agent gets no config until you accept its token.
    </Notice>
  )
}
