import { Link } from 'react-router'
import type { UnreadablePartition } from '../gen/muster/v1/types_pb'
import { Notice } from '../ui/Notice'

function names(partitions: UnreadablePartition[], missing: boolean) {
  const named = partitions
    .filter((partition) => partition.missing === missing)
    .map(({ name, region }) => (region && region !== 'default' ? `${name} (${region})` : name))
  return [...new Set(named)].join(', ')
}

export function Unreadable({ partitions = [] }: { partitions: UnreadablePartition[] | undefined }) {
  if (partitions.length === 0) return null
  const [missing, stale] = [names(partitions, true), names(partitions, false)]
  return (
    <Notice tone="warn" title={missing ? 'Some agents are left out' : 'Some agents may be out of date'}>
      {missing && `No replica of ${missing} responds. `}
      {stale && `The data of ${stale} may be out of date. `}
      Check the <Link to="/cluster">cluster</Link>.
    </Notice>
  )
}
