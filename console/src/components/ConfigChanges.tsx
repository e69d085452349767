import { ChangeKind, type ConfigChange } from '../gen/muster/v1/types_pb'
import type { DiffLine } from '../model/diff'
import { DiffView } from '../ui/DiffView'

function toLines({ kind, path, before, after }: ConfigChange): DiffLine[] {
  const removed: DiffLine = { kind: 'removed', text: `- ${path}: ${before}` }
  const added: DiffLine = { kind: 'added', text: `+ ${path}: ${after}` }
  switch (kind) {
    case ChangeKind.ADDED:
      return [added]
    case ChangeKind.REMOVED:
      return [removed]
    case ChangeKind.CHANGED:
      return [removed, added]
    default:
      return [{ kind: 'context', text: `? ${path}: cannot be compared` }]
  }
}

export function ConfigChanges({ label, changes }: { label: string; changes: ConfigChange[] }) {
  return <DiffView label={label} lines={changes.flatMap(toLines)} />
}
