import { call, rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { Backlogs } from '../../components/Backlogs'
import { RolloutLink } from '../../components/links'
import { Undo } from '../../components/Undo'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { Permission, RolloutState } from '../../gen/muster/v1/types_pb'
import { rolledBackWith } from '../../model/delivery'
import { overlayName } from '../../model/overlay'
import { isOpen, rolloutTitle, undoneBy, verbBlocker, verbLabel, verbsOf, type Verb } from '../../model/rollout'
import { rolloutStatus } from '../../model/status'
import { Action } from '../../ui/Action'
import { TextField } from '../../ui/fields'

/** How many of a family's newest rollouts are searched for an undo. */
const ROLLOUTS_SEARCHED = 20

const VERBS = {
  pause: {
    method: rpc.pauseRollout,
    description: 'Sends no more offers until you resume. Agents keep what they have.',
  },
  resume: {
    method: rpc.resumeRollout,
    description: 'Resuming after a halt accepts the failures seen so far. New failures stop the rollout again.',
  },
  halt: {
    method: rpc.haltRollout,
    description: 'Sends no more offers. A rollout that has not started is aborted.',
  },
  rollback: {
    method: rpc.rollbackRollout,
    description: 'Every agent that was offered the revision gets the config it would have had without this rollout.',
  },
} as const

export function RolloutActions({ rollout }: { rollout: Rollout }) {
  if (rollout.rolloutState === RolloutState.COMPLETED && !rollout.back && !rollout.parent)
    return <UndoOnce rollout={rollout} />
  return verbsOf(rollout).map((verb) => <VerbAction key={verb} rollout={rollout} verb={verb} />)
}

function UndoOnce({ rollout }: { rollout: Rollout }) {
  const { family, id } = rollout
  const { data, isFetched } = useApi(rpc.listRollouts, { family, pageSize: ROLLOUTS_SEARCHED }, { uncached: true })
  const undo = undoneBy(rollout, data?.rollouts ?? [])
  if (!undo) return isFetched && <Undo family={family} rollout={id} />
  return (
    <span>
      {isOpen(undo) ? 'Being undone' : 'Undone'} by <RolloutLink id={undo.id} family={family} />
    </span>
  )
}

/** `label` tells a second button for the same verb from the one in the page's header. */
export function VerbAction({ rollout, verb, label }: { rollout: Rollout; verb: Verb; label?: string }) {
  const { method, description } = VERBS[verb]
  const name = verbLabel(rollout, verb)
  if (!verbsOf(rollout).includes(verb)) return null
  return (
    <Action
      label={label ?? name}
      command={label ? undefined : verb}
      variant={verb === 'rollback' ? 'danger' : 'default'}
      title={`${name} ${rolloutTitle(rollout)}`}
      description={rollout.parent ? "Halts the overlay's rollout in every family." : description}
      permission={Permission.MOVE_ROLLOUT}
      wholeFleet={overlayName(rollout.family) !== undefined}
      disabledReason={verbBlocker(rollout, verb)}
      run={async ({ value, idempotencyKey }) => {
        const { rolloutState } = await call(method, { id: rollout.id, reason: value('reason'), idempotencyKey })
        return `The rollout is ${rolloutStatus(rolloutState).label}.`
      }}
    >
      <TextField label="Reason" name="reason" hint="Recorded in the audit log." autoFocus />
      {verb === 'rollback' && <Backlogs of={{ rollouts: rolledBackWith(rollout) }} />}
    </Action>
  )
}

/** `accepts`: the rollout has paused for a difference. */
export function Promote({ rollout, accepts = false }: { rollout: Rollout; accepts?: boolean }) {
  return (
    <Action
      label={accepts ? 'Accept and go on' : 'Promote'}
      variant="primary"
      title={`Promote ${rolloutTitle(rollout)}`}
      description={
        accepts
          ? 'Accepts the differences that the change does not explain, for the later waves too.'
          : 'The rollout goes on to the next wave in every role that waits for this.'
      }
      permission={Permission.MOVE_ROLLOUT}
      wholeFleet={overlayName(rollout.family) !== undefined}
      run={async ({ value, idempotencyKey }) => {
        await call(rpc.promoteRollout, { id: rollout.id, reason: value('reason'), idempotencyKey })
        return 'The rollout is promoted.'
      }}
    >
      <TextField label="Reason" name="reason" hint="Recorded in the audit log." autoFocus />
    </Action>
  )
}
