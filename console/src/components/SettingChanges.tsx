import type { ConfigChange } from '../gen/muster/v1/types_pb'
import { revision } from '../model/format'
import { Card } from '../ui/Page'
import { ConfigChanges } from './ConfigChanges'

export function SettingChanges({
  from,
  changes,
  label = revision,
}: {
  from: bigint
  changes: ConfigChange[]
  label?: typeof revision
}) {
  if (changes.length === 0) return null
  return (
    <Card title="Settings" aside={from > 0n && `Compared with ${label(from)}`} flush>
      <ConfigChanges label="Changed settings" changes={changes} />
    </Card>
  )
}
