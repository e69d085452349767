import { rpc } from '../../api/client'
import { isLarge, POLL, useApi } from '../../api/query'
import { isOpen } from '../../model/rollout'

export const useRollout = (id: string) =>
  useApi(
    rpc.getRollout,
    { id },
    { poll: (rollout) => (rollout && isOpen(rollout) && !isLarge(rollout.total?.members) ? POLL.live : POLL.normal) },
  )
