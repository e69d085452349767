import { call, rpc } from '../../api/client'
import { fleetPoll, namedQuery, usePolled } from '../../api/query'
import type { FamilyDetail } from '../../gen/muster/v1/families_pb'

/** Whether the latest revision was given up, so that the page should open on the stable one. */
function isGivenUp({ family, revision: latest, editBase }: FamilyDetail): boolean {
  if (!family || !latest || family.rollout || family.stable === 0n || family.stable === latest.number) return false
  return editBase < latest.number
}

async function loadFamily(name: string, named: bigint, signal: AbortSignal) {
  const detail = await call(rpc.getFamily, { name, revision: named }, signal)
  const base = detail.editBase
  if (named > 0n || !isGivenUp(detail)) return { detail, base, skipped: undefined }

  const stable = await call(rpc.getFamily, { name, revision: detail.family?.stable }, signal)
  return { detail: stable, base, skipped: detail.revision }
}

/**
 * A family at the `named` revision, or for 0 at the one that an edit starts from. The server chooses that `base`.
 * `skipped` is the latest revision, if the stable one is shown instead.
 */
export const useFamily = (name: string, named: bigint) =>
  usePolled(
    namedQuery('family', [name, String(named)], (signal) => loadFamily(name, named, signal)),
    { poll: (data) => fleetPoll(data?.detail.family?.owned), keepPrevious: true },
  )
