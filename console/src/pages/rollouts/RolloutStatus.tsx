import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { rolloutStatus } from '../../model/status'
import { Badge } from '../../ui/Badge'

export function RolloutStatus({ rollout }: { rollout: Rollout | undefined }) {
  return (
    <span role="status" aria-label="Rollout status">
      {rollout && <Badge {...rolloutStatus(rollout.rolloutState)} />}
    </span>
  )
}
