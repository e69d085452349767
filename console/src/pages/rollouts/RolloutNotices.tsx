import { Link } from 'react-router'
import { useAuthorDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { AgentLinks } from '../../components/AgentLinks'
import { Approve, Reject } from '../../components/ReviewActions'
import { usePreview } from '../../components/usePreview'
import { Unreadable } from '../../components/Unreadable'
import type { Rollout, WaitingReason } from '../../gen/muster/v1/rollouts_pb'
import { Permission, ReasonKind, RolloutState, WaitingKind } from '../../gen/muster/v1/types_pb'
import { capitalize, plural, printable } from '../../model/format'
import { overlayName } from '../../model/overlay'
import { secretName } from '../../model/secret'
import { describeCause, describeWaiting } from '../../model/reasons'
import { questionOf } from '../../model/rollout'
import { rolloutStatus } from '../../model/status'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { ReasonActions } from './ReasonActions'
import { useListsMembers } from './useRollout'

const ERRORS_SHOWN = 10

/** Why the rollout stopped, what it is waiting for and what failed. */
export function RolloutNotices({ rollout }: { rollout: Rollout }) {
  const { id, rolloutState, causes, waitingReasons, errors, debt, rollingBack } = rollout
  const cause = describeCause(rollout)
  // A rollout that paused by itself keeps what it was waiting for as its first cause.
  const blocker = causes.at(-1)?.kind === ReasonKind.NO_PROGRESS ? causes[0] : questionOf(rollout)
  const status = rolloutStatus(rolloutState)
  const title = capitalize(status.label) + (rollingBack && `: ${rollingBack}`)
  const awaitsApproval = rolloutState === RolloutState.AWAITING_APPROVAL
  const ownWork = useAuthorDenial(awaitsApproval ? rollout.author : undefined)
  const listed = useListsMembers(rollout)
  const hasOwnNotice = ({ why }: WaitingReason) =>
    awaitsApproval || (why?.kind === ReasonKind.REGION_UNAVAILABLE && rollout.awaitedRegions.length > 0)
  return (
    <>
      <Unreadable partitions={rollout.unreadable} />
      {/* A completed rollout's certificate says how it ended. */}
      {cause && !['info', 'ok'].includes(status.tone) && !awaitsApproval && (
        <Notice
          tone={status.tone}
          title={cause.startsWith(title) ? undefined : title}
          action={blocker && <ReasonActions rollout={rollout} reason={blocker} />}
        >
          {capitalize(cause)}
        </Notice>
      )}
      {(awaitsApproval || rollout.awaitedRegions.length > 0) && (
        <Notice
          tone="warn"
          title={awaitsApproval ? 'Needs approval' : 'Needs an unavailable region'}
          action={awaitsApproval ? <Approval rollout={rollout} /> : <SkipRegions rollout={rollout} />}
        >
          {[...waitingReasons.filter(hasOwnNotice).map(describeWaiting), ownWork].filter(Boolean).join('. ')}
        </Notice>
      )}
      {waitingReasons
        // An overlay's progress bar already counts its families.
        .filter((waiting) => !hasOwnNotice(waiting) && waiting.why?.kind !== ReasonKind.FAMILIES)
        .map((waiting) => (
          <Notice
            key={`${waiting.role} ${waiting.wave} ${waiting.why?.kind ?? waiting.message}`}
            tone={waiting.kind === WaitingKind.OPERATOR ? 'warn' : 'info'}
            action={waiting.why && <ReasonActions rollout={rollout} reason={waiting.why} />}
          >
            {describeWaiting(waiting)}
          </Notice>
        ))}
      {rollout.skippedRegions.length > 0 && (
        <Notice tone="info" title={`Proceeds without ${rollout.skippedRegions.join(', ')}`}>
          Agents there are updated when their region returns. No gate waits for them.
        </Notice>
      )}
      {debt && !debt.reviewedBy && (
        <Notice tone="warn" title={`${debt.actor} skipped the approvals`} action={<Review id={id} />}>
          {debt.reason}
        </Notice>
      )}
      {errors.length > 0 && (
        <Card
          title="Errors"
          aside={errors.length > ERRORS_SHOWN && `${ERRORS_SHOWN} of ${plural(errors.length, 'group')}`}
          flush
        >
          <ul className="list">
            {errors.slice(0, ERRORS_SHOWN).map(({ kind, error, agents, examples }, index) => (
              <li key={index} className="item">
                <Badge tone="bad" label={kind} />
                <div className="grow">
                  <code className="block prewrap">{printable(error)}</code>
                  <span className="muted">{plural(agents, 'agent')}: </span>
                  <AgentLinks uids={examples} />{' '}
                  {agents > 3n && listed && <Link to={paths.agents({ rollout: id, bucket: kind })}>and more</Link>}
                </div>
              </li>
            ))}
          </ul>
        </Card>
      )}
    </>
  )
}

function useRevisionHash(family: string, number: bigint) {
  const name = overlayName(family)
  const isSecret = secretName(family) !== undefined
  const isFamily = !name && !isSecret
  const ofFamily = useApi(rpc.getFamily, { name: family, revision: number }, { poll: POLL.never, enabled: isFamily })
  const ofSecret = useApi(rpc.getSecret, { name: family }, { poll: POLL.never, enabled: isSecret })
  const ofOverlay = useApi(rpc.getOverlay, { name, version: number }, { poll: POLL.never, enabled: Boolean(name) })
  const versions: { number: bigint; hash: string }[] = (ofOverlay.data ?? ofSecret.data)?.versions ?? []
  return (ofFamily.data?.revision ?? versions.find((summary) => summary.number === number))?.hash
}

function Approval({ rollout: { family, to, plan, back, supersedes, author } }: { rollout: Rollout }) {
  const preview = usePreview()
  const hash = useRevisionHash(family, to)
  return (
    <>
      <Button
        disabledReason={preview.busyReason}
        onClick={() => preview.open({ family, revision: to, plan, back, supersede: supersedes && 'restart' })}
      >
        Preview again
      </Button>
      <Reject family={family} revision={to} />
      <Approve
        family={family}
        revision={to}
        plan={plan}
        author={author}
        variant="primary"
        revisionHash={hash ?? ''}
        disabledReason={hash ? undefined : 'Loading the revision.'}
      />
    </>
  )
}

function SkipRegions({ rollout: { id, parent, rolloutState, awaitedRegions } }: { rollout: Rollout }) {
  // Resuming a halted rollout also accepts its failures, which is a separate decision.
  if (parent || awaitedRegions.length === 0 || rolloutState === RolloutState.HALTED) return null
  const label = `Proceed without ${awaitedRegions.join(', ')}`
  const method = rolloutState === RolloutState.ROLLING_BACK ? rpc.rollbackRollout : rpc.resumeRollout
  return (
    <Action
      label={label}
      title={label}
      description="Gates stop waiting for the agents there. They are updated when their region returns, and the certificate names the region."
      permission={Permission.BREAK_GLASS}
      run={async ({ value, idempotencyKey }) => {
        await call(method, { id, withoutRegions: awaitedRegions, reason: value('reason'), idempotencyKey })
        return 'The rollout proceeds.'
      }}
    >
      <TextField label="Reason" name="reason" hint="Recorded in the audit log." required autoFocus />
    </Action>
  )
}

function Review({ id }: { id: string }) {
  return (
    <Action
      label="Review"
      title={`Review ${id}`}
      description="Records that you have looked at this change. The operator who started it cannot review it."
      permission={Permission.APPROVE}
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.reviewRollout, { id, note: value('note'), idempotencyKey })
        return `Reviewed ${id}.`
      }}
    >
      <TextField label="Note" name="note" required autoFocus />
    </Action>
  )
}
