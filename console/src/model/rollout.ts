import type { Counts, Rollout } from '../gen/muster/v1/rollouts_pb'
import { CheckKind, ReasonKind, RolloutState, WaitingKind, WaveState } from '../gen/muster/v1/types_pb'
import { count, percent, plural, revision, sum } from './format'
import { rolloutStatus, type Tone } from './status'

type CountField = Exclude<keyof Counts, '$typeName' | '$unknown' | 'members'>

/** For each count, its name in ListAgentsRequest.bucket and its tone, in the order of a progress bar. */
const BUCKETS: Record<CountField, [string, Tone]> = {
  converged: ['converged', 'ok'],
  unchanged: ['unchanged', 'muted'],
  soaking: ['soaking', 'info'],
  applying: ['applying', 'info'],
  pendingPickup: ['pending pickup', 'info'],
  rejected: ['rejected', 'bad'],
  crashed: ['crashed', 'bad'],
  rolledBackByAgent: ['rolled back by the agent', 'bad'],
  unhealthy: ['unhealthy', 'bad'],
  noAnswer: ['no answer', 'bad'],
  vanished: ['vanished', 'bad'],
  flowLost: ['flow lost', 'bad'],
  returned: ['returned', 'warn'],
  refused: ['refused', 'warn'],
  drifted: ['drifted', 'warn'],
  wasUnhealthy: ['was unhealthy', 'warn'],
  notReached: ['not reached', 'warn'],
  unverifiable: ['unverifiable', 'warn'],
  pinned: ['pinned', 'warn'],
  excluded: ['excluded', 'warn'],
  left: ['left', 'muted'],
  deleted: ['deleted', 'muted'],
  waiting: ['waiting', 'muted'],
}

/** What the API calls a role that the rollout has not reached. */
export const NOT_BEGUN = 'not begun'

const BUCKET_LABELS = new Map([
  ['returned', 'rolled back'],
  ['left', 'shut down'],
])

export const bucketLabel = (bucket: string) => BUCKET_LABELS.get(bucket) ?? bucket

/** The buckets that have members. In a rollout that has ended, members no longer wait. */
export function buckets(counts: Counts | undefined, open: boolean) {
  const fields = Object.keys(BUCKETS) as CountField[]
  return fields
    .map((field) => ({
      bucket: BUCKETS[field][0],
      label: field === 'waiting' && !open ? NOT_BEGUN : bucketLabel(BUCKETS[field][0]),
      tone: BUCKETS[field][1],
      value: counts?.[field] ?? 0n,
    }))
    .filter((bucket) => bucket.value > 0n)
}

/** The agents that a finished rollback gave the previous config, but did not see healthy again. */
export function unrecovered({ rolloutState, roles }: Rollout): bigint {
  if (rolloutState !== RolloutState.ROLLED_BACK) return 0n
  const returned = roles.flatMap(({ waves }) => waves).filter(({ waveState }) => waveState === WaveState.RETURNED)
  return sum(returned.map(({ counts }) => counts?.wasUnhealthy ?? 0n))
}

export const bucketTone = (bucket: string): Tone | undefined =>
  Object.values(BUCKETS).find(([name]) => name === bucket)?.[1]

export const rolloutTitle = ({ family, from, to, back, overlay, restart }: Rollout) =>
  restart
    ? `${family} restart`
    : `${family} ${from > 0n ? `${revision(from)} → ` : ''}${revision(to)}${overlay?.removal ? ' (removal)' : back ? ' (undo)' : ''}`

export const done = (counts: Counts | undefined) => (counts ? counts.converged + counts.unchanged : 0n)

export const failed = (counts: Counts | undefined) =>
  sum(buckets(counts, true).flatMap(({ tone, value }) => (tone === 'bad' ? [value] : [])))

/** What a rollout's page leads with. Agents whose config does not change say nothing about the revision. */
export function headline(counts: Counts | undefined): { figure: string; text: string } {
  const changed = (counts?.members ?? 0n) - (counts?.unchanged ?? 0n)
  if (failed(counts) > 0n)
    return { figure: `${count(failed(counts))} of ${count(changed)}`, text: 'changed agents failed' }
  if (changed <= 0n) return { figure: 'No agent', text: 'needs a new config' }
  return { figure: percent(counts?.converged ?? 0n, changed), text: `of ${plural(changed, 'changed agent')} converged` }
}

/** The counts behind a built-in check that passes. The server explains only the other outcomes. */
export function passEvidence(kind: CheckKind | undefined, counts: Counts | undefined): string {
  if (!counts) return ''
  switch (kind) {
    case CheckKind.CONVERGED:
      return `${count(counts.converged)} of ${plural(counts.members, 'member')} converged`
    case CheckKind.HEALTHY:
      return `${count(counts.unhealthy)} became unhealthy`
    case CheckKind.NO_RESTART_LOOP:
      return 'Restart loops are below the failure limit'
    default:
      return ''
  }
}

const { PLANNED, AWAITING_APPROVAL, RUNNING, PAUSED, HALTED, ROLLING_BACK } = RolloutState

export const isOpen = (rollout: Rollout) =>
  [PLANNED, AWAITING_APPROVAL, RUNNING, PAUSED, HALTED, ROLLING_BACK].includes(rollout.rolloutState)

/** The rollout that has undone a completed `change`, or is doing so. `rollouts` are its family's, newest first. */
export function undoneBy(change: Rollout, rollouts: Rollout[]): Rollout | undefined {
  const at = rollouts.findIndex(({ id }) => id === change.id)
  const next = rollouts
    .slice(0, Math.max(0, at))
    .filter((it) => !it.parent && (isOpen(it) || it.rolloutState === RolloutState.COMPLETED))
    // A return to the change's own revision leaves it in place.
    .filter((it) => it.to !== change.to)
    .at(-1)
  return next?.back || (next?.overlay?.removal && change.from === 0n) ? next : undefined
}

export const takesAnswers = (rollout: Rollout) => [RUNNING, PAUSED].includes(rollout.rolloutState)

/** The cause of a rollout that has paused for a difference that the change does not explain. */
export const questionOf = ({ rolloutState, causes }: Rollout) =>
  rolloutState === PAUSED ? causes.find(({ kind }) => kind === ReasonKind.UNEXPLAINED) : undefined

/** Follows `can_move_to` in the server's rollout state machine. */
const ALLOWED_IN = {
  pause: [RUNNING],
  resume: [PAUSED, HALTED],
  halt: [PLANNED, AWAITING_APPROVAL, RUNNING, PAUSED, ROLLING_BACK],
  rollback: [PLANNED, AWAITING_APPROVAL, RUNNING, PAUSED, HALTED],
}
export type Verb = keyof typeof ALLOWED_IN

const VERB_LABELS: Record<Verb, string> = {
  pause: 'Pause',
  resume: 'Resume',
  halt: 'Halt',
  rollback: 'Undo',
}

/** Rolling back a return brings the change back, so a second click on Undo must not do that. */
export function verbLabel({ back, rolloutState }: Rollout, verb: Verb): string {
  if (rolloutState === AWAITING_APPROVAL) return 'Withdraw'
  return back && verb === 'rollback' ? 'Roll back' : VERB_LABELS[verb]
}

/** The verbs that have a button. An overlay's rollout controls the ones that it started, except for a halt. */
export function verbsOf(rollout: Rollout): Verb[] {
  if (!isOpen(rollout)) return []
  const state = rollout.rolloutState
  if (rollout.parent || state === AWAITING_APPROVAL) return ['halt']
  // Both stop the offers, so Halt is there only when Pause cannot act.
  const halts = ALLOWED_IN.halt.includes(state) && !ALLOWED_IN.pause.includes(state)
  // The question has its own button to go on.
  if (questionOf(rollout)) return ['halt', 'rollback']
  return (Object.keys(VERB_LABELS) as Verb[]).filter((verb) => verb !== 'halt' || halts)
}

/** Why the rollout's state rules out a verb, or `undefined` if it does not. */
export function verbBlocker(rollout: Rollout, verb: Verb): string | undefined {
  if (ALLOWED_IN[verb].includes(rollout.rolloutState)) return undefined
  return `The rollout is ${rolloutStatus(rollout.rolloutState).label}.`
}

export const needsOperator = (rollout: Rollout) =>
  [AWAITING_APPROVAL, PAUSED, HALTED].includes(rollout.rolloutState) ||
  rollout.waitingReasons.some((reason) => reason.kind === WaitingKind.OPERATOR)
