import type { RevisionSummary } from '../gen/muster/v1/families_pb'
import { revisionStatus, type Status } from './status'

export const failureLabel = ({ rolledBack }: { rolledBack: boolean }) => (rolledBack ? 'rolled back' : 'halted')

/** A failed rollout leaves the revision's state as it was, so the failure takes its place. */
export const revisionBadge = ({
  revisionState,
  failure,
}: Pick<RevisionSummary, 'revisionState' | 'failure'>): Status =>
  failure ? { label: failureLabel(failure), tone: 'bad' } : revisionStatus(revisionState)

const FAILURES_MAX = 3

/** The newest failures since the stable revision. A composed revision counts from the one that it was made from. */
export const recentFailures = (revisions: RevisionSummary[], stable: bigint) => {
  const since = revisions.find(({ number }) => number === stable)?.original || stable
  return revisions.filter(({ number, failure }) => failure && number > since).slice(0, FAILURES_MAX)
}
