import { call, rpc } from '../../api/client'
import { isLarge, namedQuery, POLL, useApi } from '../../api/query'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../../gen/muster/v1/types_pb'
import { isOpen } from '../../model/rollout'

export const useRollout = (id: string) =>
  useApi(
    rpc.getRollout,
    { id },
    { poll: (rollout) => (rollout && isOpen(rollout) && !isLarge(rollout.total?.members) ? POLL.live : POLL.normal) },
  )

/** The state is in the key, so that a completed rollout never shows an answer from while it ran. */
export const resultQuery = ({ id, rolloutState }: Rollout) =>
  namedQuery(rpc.getRolloutResult.name, { id, rolloutState }, (signal) => call(rpc.getRolloutResult, { id }, signal))

/** The preview that the rollout is bound to. */
export const useBoundPreview = ({ preview }: Rollout) =>
  useApi(rpc.getPreview, { id: preview }, { poll: POLL.never, enabled: preview !== '' })

export const useCertificate = ({ id, rolloutState }: Rollout) =>
  useApi(rpc.getCertificate, { rollout: id }, { poll: POLL.never, enabled: rolloutState === RolloutState.COMPLETED })

/** Whether the catalog can list the rollout's members. The server discards them when the family's next rollout starts. */
export function useListsMembers(rollout: Rollout): boolean {
  const open = isOpen(rollout)
  const probe = useApi(
    rpc.listAgents,
    { rollout: rollout.id, pageSize: 1 },
    { poll: POLL.never, enabled: !open && !rollout.overlay },
  )
  return !rollout.overlay && (open || probe.isSuccess)
}
