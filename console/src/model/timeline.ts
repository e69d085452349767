import type { AuditEntry } from '../gen/muster/v1/admin_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { capitalize, revision } from './format'
import { rolloutStatus, type Tone } from './status'

export interface TimelineEvent {
  atMs: bigint
  title: string
  tone: Tone
  /** Empty for a step that Muster took by itself. */
  by: string
  detail: string
}

/** `{}` stands for the entry's detail. */
const ACTIONS = new Map<string, [title: string, tone: Tone]>([
  ['rollout.start', ['Requested', 'muted']],
  ['rollout.open', ['Started', 'info']],
  ['wave.open', ['Wave opened', 'info']],
  ['wave.refill', ['Wave refilled', 'warn']],
  ['role.finish', ['Role {} finished', 'ok']],
  ['rollout.promote', ['Promoted', 'info']],
  ['check.answer', ['Manual check answered', 'info']],
  ['rollout.complete', ['Completed', 'ok']],
  ['rollout.stop', ['Gate failed', 'bad']],
  ['rollout.halt', ['Halted', 'bad']],
  ['rollout.pause', ['Paused', 'warn']],
  ['rollout.resume', ['Resumed', 'info']],
  ['rollout.rollback', ['Rollback requested', 'warn']],
  ['rollback.open', ['Rolling back role {}', 'warn']],
  ['rollback.finish', ['Rollback finished', 'warn']],
  ['rollout.abort', ['Cancelled', 'muted']],
  ['rollout.supersede', ['Replaced', 'muted']],
  ['rollout.review', ['Reviewed', 'ok']],
  ['rollout.skip', ['Family skipped', 'warn']],
  ['rollout.skip-region', ['Region skipped', 'warn']],
  ['rollout.members-lost', ['Members lost', 'bad']],
])

function fromAudit({ atMs, action, actor, detail }: AuditEntry): TimelineEvent {
  const [title, tone] = ACTIONS.get(action) ?? [action, 'muted']
  const event = { atMs, title, tone, by: actor === 'controller' ? '' : actor, detail: '' }
  if (title.includes('{}')) return { ...event, title: title.replace('{}', () => detail) }
  // The page already shows what a start names.
  if (action === 'rollout.start') return event
  if (action === 'rollback.finish') return { ...event, detail: detail.replace(/^rolled back: /, '') }
  return detail.startsWith(`${title} `) && !event.by ? { ...event, title: detail } : { ...event, detail }
}

/** The few steps that the rollout itself records. */
function milestones({ actor, createdMs, startedMs, endedMs, rolloutState }: Rollout): TimelineEvent[] {
  const { label, tone } = rolloutStatus(rolloutState)
  const steps: TimelineEvent[] = [
    { atMs: createdMs, title: 'Requested', tone: 'muted', by: actor, detail: '' },
    { atMs: startedMs, title: 'Started', tone: 'info', by: '', detail: '' },
    { atMs: endedMs, title: capitalize(label), tone, by: '', detail: '' },
  ]
  return steps.filter(({ atMs }) => atMs > 0n)
}

/** A rollout's events, oldest first. `entries` are newest first; without any, only the milestones are known. */
export function timeline(rollout: Rollout, entries: AuditEntry[]): TimelineEvent[] {
  const steps = entries.length > 0 ? entries.map(fromAudit).reverse() : milestones(rollout)
  // The audit log files an approval under its revision.
  const approvals = rollout.approvals.map(({ atMs, by, reason }): TimelineEvent => ({
    atMs,
    title: `${revision(rollout.to)} approved`,
    tone: 'ok',
    by,
    detail: reason,
  }))
  return [...approvals, ...steps].sort((a, b) => Number(a.atMs - b.atMs))
}
