import type { Caveat, CertificateAgent, CertificateSummary } from '../gen/muster/v1/proof_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { count, plural, revision as revisionLabel } from './format'
import { overlayName } from './overlay'
import { secretName } from './secret'
import { bucketLabel, buckets, bucketTone } from './rollout'
import type { Status } from './status'

/** The statuses of members that are not exceptions. */
const VERIFIED = ['converged', 'unchanged', 'applied']

export function verdict({ revision, members, exceptions }: CertificateSummary): string {
  const what = revisionLabel(revision)
  if (members === 0n) return `No agent needed ${what}`
  const share = exceptions > 0n ? `${count(members - exceptions)} of ` : members > 1n ? 'All ' : ''
  return `${share}${plural(members, 'agent')} ran ${what}${exceptions > 0n ? `, with ${plural(exceptions, 'exception')}` : ''}`
}

/** Kinds of caveat that say what a verdict leaves out. The others report a failure or an override. */
const STATED_APART = ['not verified', 'accepted exception', 'excluded', 'delivered elsewhere']

/** Where a caveat is shown. */
export function placeOf({ kind, subject }: Caveat, hasVerdict: boolean) {
  if (kind === 'allowed' || kind === 'limit') return kind
  if (kind === 'matched') return 'live traffic'
  // Before 0.5.0, the detector's limits had the kind `not verified`.
  if (subject === 'sensitive data') return hasVerdict ? 'warning' : 'note'
  return hasVerdict && !subject.startsWith('approval') && STATED_APART.includes(kind) ? 'note' : 'warning'
}

/** The page that answers now what a rollout's check could not verify. */
export function whereToLook({ kind, subject }: Pick<Caveat, 'kind' | 'subject'>) {
  if (kind !== 'not verified') return undefined
  if (subject.includes(': check flow')) return { to: '/flows', label: 'See whether data flows now' }
  if (subject.includes(': check leaks')) return { to: '/leaks', label: 'See whether data is protected now' }
  return undefined
}

const exceptionTone = (status: string) => (bucketTone(status) === 'bad' ? 'bad' : 'warn')

/** The members by status, the verified ones first. */
export const statusSegments = ({ statuses }: CertificateSummary) =>
  statuses
    .map(
      ({ status, agents }) =>
        ({
          label: bucketLabel(status),
          tone: VERIFIED.includes(status) ? ('ok' as const) : exceptionTone(status),
          value: agents,
        }) satisfies Status & { value: bigint },
    )
    .sort((a, b) => Number(b.tone === 'ok') - Number(a.tone === 'ok'))

export const namedKind = ({ kind, status }: CertificateAgent): Status => ({
  label: kind.replaceAll('_', ' '),
  tone: kind === 'exception' ? exceptionTone(status) : 'muted',
})

export const namedTotal = (summary: CertificateSummary) =>
  summary.exceptions + summary.lateJoiners + summary.absent + summary.leftOut

/** Explains where a rollout's own counts differ from those of its certificate. */
export function discrepancies(rollout: Rollout, summary: CertificateSummary): string[] {
  if (overlayName(rollout.family) ?? secretName(rollout.family)) return []
  const notes = []
  if (rollout.absent > summary.absent) {
    notes.push(
      `${plural(rollout.absent, 'agent was', 'agents were')} absent at the start, and ${count(summary.absent)} still at the end. One that returned counts as a late joiner.`,
    )
  }
  const certified = (bucket: string) => summary.statuses.find(({ status }) => status === bucket)?.agents ?? 0n
  const counted = buckets(rollout.total, false).filter(({ bucket, value }) => certified(bucket) !== value)
  if (counted.length > 0) {
    const list = counted.map(({ label, value }) => `${count(value)} ${label}`).join(', ')
    notes.push(
      `The waves below count ${list}. That was at the last gate check, and the certificate was recorded after it.`,
    )
  }
  return notes
}
