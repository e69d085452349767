import { Link } from 'react-router'
import { Registration, type CatalogEntry } from '../../gen/muster/v1/proof_pb'
import { timestamp } from '../../model/format'
import { paths } from '../../paths'
import { Notice } from '../../ui/Notice'

/** Links to the agent's timeline, unless it is known to be forgotten. */
export function EntryName({ entry }: { entry: CatalogEntry | undefined }) {
  if (!entry?.agent) return null
  const { uid, name } = entry.agent
  if (entry.registration === Registration.FORGOTTEN) return <span title={name}>{name}</span>
  return (
    <Link to={`${paths.agent(uid)}?tab=timeline`} title={name}>
      {name}
    </Link>
  )
}

export function IncompleteHistory({ atMs, historyFromMs }: { atMs: bigint; historyFromMs: bigint }) {
  if (atMs >= historyFromMs) return null
  return (
    <Notice tone="warn" title="This time is before the retained history">
      The history is complete from {timestamp(historyFromMs)}. Earlier states may be unknown.
    </Notice>
  )
}
