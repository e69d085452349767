import { Link } from 'react-router'
import { useReadsFleet } from '../api/caller'
import type { UnreadablePartition } from '../gen/muster/v1/types_pb'
import { Notice } from '../ui/Notice'

function names(partitions: UnreadablePartition[], missing: boolean) {
  const named = partitions
    .filter((partition) => partition.missing === missing)
    .map(({ name, region }) => (region && region !== 'default' ? `${name} (${region})` : name))
  return [...new Set(named)].join(', ')
}

interface Props {
  partitions: UnreadablePartition[] | undefined
  /** What the page lists. */
  items?: string
}

export function Unreadable({ partitions = [], items = 'agents' }: Props) {
  const readsFleet = useReadsFleet()
  if (partitions.length === 0) return null
  const [missing, stale] = [names(partitions, true), names(partitions, false)]
  return (
    <Notice tone="warn" title={missing ? `Some ${items} are left out` : `Some ${items} may be out of date`}>
      {missing && `No replica of ${missing} responds. `}
      {stale && `The data of ${stale} may be out of date. `}
      {readsFleet ? (
        <>
          Check the <Link to="/cluster">cluster</Link>.
        </>
      ) : (
        'Ask an admin to check the cluster.'
      )}
    </Notice>
  )
}
