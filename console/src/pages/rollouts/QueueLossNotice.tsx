import type { QueueLoss } from '../../gen/muster/v1/rollouts_pb'
import { plural } from '../../model/format'
import { Notice } from '../../ui/Notice'

/** What a rollout's restarts have dropped, unless that is known to be nothing. */
export function QueueLossNotice({ loss }: { loss: QueueLoss | undefined }) {
  if (!loss || loss.records + loss.unknownAgents + loss.repeatingAgents === 0n) return null
  const { records, agents, unknownAgents, repeatingAgents } = loss
  return (
    <Notice tone={records > 0n ? 'bad' : 'info'}>
      {records > 0n && `Data lost: ${plural(agents, 'agent')} dropped ${plural(records, 'record')} during the change. `}
      {unknownAgents > 0n &&
        `${plural(unknownAgents, 'agent')} restarted without reporting whether queued records were dropped. `}
      {repeatingAgents > 0n &&
        `${plural(repeatingAgents, 'agent')} restarted with a backlog on disk, and may send some records twice.`}
    </Notice>
  )
}
