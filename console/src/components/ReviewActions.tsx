import { useAuthorDenial } from '../api/caller'
import { call, rpc } from '../api/client'
import { session } from '../api/session'
import { Permission } from '../gen/muster/v1/types_pb'
import { revision, shortHash } from '../model/format'
import { overlayName } from '../model/overlay'
import { Action } from '../ui/Action'
import type { Variant } from '../ui/Button'
import { TextField } from '../ui/fields'
import { Notice } from '../ui/Notice'

interface Subject {
  family: string
  revision: bigint
}

export function Approve({
  author,
  variant,
  disabledReason,
  ...request
}: Subject & { plan: string; revisionHash: string; author?: string; variant?: Variant; disabledReason?: string }) {
  const ownWork = useAuthorDenial(author)
  const name = `${request.family} ${revision(request.revision)}`
  return (
    <Action
      label="Approve"
      variant={variant}
      title={`Approve ${name}`}
      description={`The approval covers revision hash ${shortHash(request.revisionHash)} with the plan ${request.plan || 'default'}. Editing either voids it.`}
      permission={Permission.APPROVE}
      wholeFleet={overlayName(request.family) !== undefined}
      disabledReason={ownWork ?? disabledReason}
      run={async ({ value, idempotencyKey }) => {
        const { findings } = await call(rpc.approve, { ...request, reason: value('reason'), idempotencyKey })
        const warnings = findings.filter(({ path }) => path === 'plan' || path === 'approver')
        return [`Approved ${name}.`, ...warnings.map(({ message }) => `Warning: ${message}.`)].join(' ')
      }}
    >
      {session.token() && !session.provider() && (
        <Notice tone="info">
          If the same admin created your token and the author's, the certificate says that the approval may not be
          independent. Single sign-on avoids that.
        </Notice>
      )}
      <TextField label="Reason" name="reason" autoFocus />
    </Action>
  )
}

export function Reject({ disabledReason, ...request }: Subject & { disabledReason?: string }) {
  const name = `${request.family} ${revision(request.revision)}`
  return (
    <Action
      label="Reject"
      variant="danger"
      title={`Reject ${name}`}
      description="A rejected revision can never be rolled out. Its rollouts that await approval end."
      permission={Permission.APPROVE}
      wholeFleet={overlayName(request.family) !== undefined}
      disabledReason={disabledReason}
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.reject, { ...request, reason: value('reason'), idempotencyKey })
        return `Rejected ${name}.`
      }}
    >
      <TextField label="Reason" name="reason" required autoFocus />
    </Action>
  )
}
