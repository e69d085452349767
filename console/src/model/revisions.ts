import type { RevisionSummary } from '../gen/muster/v1/families_pb'
import { RevisionState } from '../gen/muster/v1/types_pb'
import { revisionStatus, type Status } from './status'

type Summary = Pick<RevisionSummary, 'number' | 'revisionState' | 'failure'> & { baselineOf?: bigint }

export const failureLabel = ({ rolledBack }: { rolledBack: boolean }) => (rolledBack ? 'rolled back' : 'halted')

/** A failed rollout leaves the revision's state as it was, so the failure takes its place. */
export const revisionBadge = ({ revisionState, failure }: Omit<Summary, 'number'>): Status =>
  failure ? { label: failureLabel(failure), tone: 'bad' } : revisionStatus(revisionState)

/** The revision failed, was rejected or was replaced, so a new change should not build on it. */
const isAbandoned = ({ revisionState, failure }: Summary) =>
  failure !== undefined || revisionState === RevisionState.REJECTED || revisionState === RevisionState.SUPERSEDED

/** An edit starts from the stable revision, unless that would drop work that is saved and still to be rolled out. */
export function startingRevision(revisions: Summary[], { stable, latest }: { stable: bigint; latest: bigint }): bigint {
  const newest = revisions.find(({ number }) => number === latest)
  const isBaseline = revisions.some(({ number, baselineOf }) => number === stable && baselineOf)
  return stable > 0n && !isBaseline && newest && isAbandoned(newest) ? stable : latest
}

const FAILURES_MAX = 3

/** The newest failures since the stable revision. A composed revision counts from the one that it was made from. */
export const recentFailures = (revisions: RevisionSummary[], stable: bigint) => {
  const since = revisions.find(({ number }) => number === stable)?.original || stable
  return revisions.filter(({ number, failure }) => failure && number > since).slice(0, FAILURES_MAX)
}
