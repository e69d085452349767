import { Link } from 'react-router'
import { plural } from '../model/format'
import { Notice } from '../ui/Notice'

export function Unreadable({ partitions }: { partitions: bigint }) {
  if (partitions === 0n) return null
  return (
    <Notice tone="warn" title="Some agents may be out of date">
      {plural(partitions, 'partition')} could not be read. Check the <Link to="/cluster">cluster</Link>.
    </Notice>
  )
}
