import { create } from '@bufbuild/protobuf'
import { call, rpc } from '../api/client'
import { namedQuery, POLL, usePolled } from '../api/query'
import { RevisionSummarySchema } from '../gen/muster/v1/families_pb'
import { overlayName } from '../model/overlay'
import { secretName } from '../model/secret'

/** The revisions of a family, `overlay/NAME` or `secret/NAME`, newest first. */
export async function loadRevisions(family: string, signal?: AbortSignal) {
  if (secretName(family)) {
    const { secret, versions } = await call(rpc.getSecret, { name: family }, signal)
    const revisions = versions.map(({ number, hash, author, note, createdMs }) =>
      create(RevisionSummarySchema, { number, hash, author, note, createdMs }),
    )
    return { stable: secret?.current ?? 0n, latest: secret?.latest ?? 0n, revisions }
  }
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
