import { call, rpc } from '../api/client'
import { namedQuery, POLL, usePolled } from '../api/query'
import { overlayName } from '../model/overlay'

/** The revisions of a family or of `overlay/NAME`, newest first. */
export async function loadRevisions(family: string, signal?: AbortSignal) {
  const name = overlayName(family)
  if (name) {
    const { overlay, versions } = await call(rpc.getOverlay, { name }, signal)
    return { stable: overlay?.stable ?? 0n, latest: overlay?.latest ?? 0n, revisions: versions }
  }
  const { family: head, revisions } = await call(rpc.getFamily, { name: family }, signal)
  return { stable: head?.stable ?? 0n, latest: head?.latest ?? 0n, revisions }
}

export const useRevisions = (family = '') =>
  usePolled(
    namedQuery('revisions', family, (signal) => loadRevisions(family, signal)),
    { poll: POLL.slow, enabled: family !== '' },
  ).data
