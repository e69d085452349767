import { call, rpc } from '../../api/client'
import { fleetPoll, namedQuery, usePolled } from '../../api/query'
import type { FamilyDetail } from '../../gen/muster/v1/families_pb'

/** Whether the latest revision was given up, so that the page should open on the stable one. */
function isGivenUp({ family, revision: latest }: FamilyDetail, base: bigint): boolean {
  if (!family || !latest || family.rollout || family.stable === 0n || family.stable === latest.number) return false
  // A revision that was composed for an overlay's rollout has the text of the base, even if that rollout failed.
  return base < latest.number || latest.original > 0n
}

async function loadFamily(name: string, named: bigint, signal: AbortSignal) {
  const [detail, { revision: base }] = await Promise.all([
    call(rpc.getFamily, { name, revision: named }, signal),
    call(rpc.getManifest, { object: { case: 'family', value: name } }, signal),
  ])
  if (named > 0n || !isGivenUp(detail, base)) return { detail, base, skipped: undefined }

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
