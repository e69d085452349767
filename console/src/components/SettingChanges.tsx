import type { ConfigChange } from '../gen/muster/v1/types_pb'
import { revision } from '../model/format'
import { Card } from '../ui/Page'
import { ConfigChanges } from './ConfigChanges'

export function SettingChanges({ from, changes }: { from: bigint; changes: ConfigChange[] }) {
  if (changes.length === 0) return null
  return (
    <Card title="Settings" aside={from > 0n && `Compared with ${revision(from)}`} flush>
      <ConfigChanges label="Changed settings" changes={changes} />
    </Card>
  )
}
