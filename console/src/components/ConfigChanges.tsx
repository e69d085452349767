import { useMemo } from 'react'
import { ChangeKind, type ConfigChange } from '../gen/muster/v1/types_pb'
import type { DiffLine } from '../model/diff'
import { blockLines } from '../model/yaml'
import { DiffView } from '../ui/DiffView'

/** A longer value, such as a whole new component, is unreadable on one line. */
const INLINE_MAX = 200

function side(kind: 'added' | 'removed', path: string, value: string): DiffLine[] {
  const block = value.length > INLINE_MAX && blockLines(value)
  const lines = block ? [`${path}:`, ...block.map((line) => `  ${line}`)] : [`${path}: ${value}`]
  return lines.map((line) => ({ kind, text: `${kind === 'added' ? '+' : '-'} ${line}` }))
}

function toLines({ kind, path, before, after }: ConfigChange): DiffLine[] {
  const [removed, added] = [side('removed', path, before), side('added', path, after)]
  switch (kind) {
    case ChangeKind.ADDED:
      return added
    case ChangeKind.REMOVED:
      return removed
    case ChangeKind.CHANGED:
      return [...removed, ...added]
    default:
      return [{ kind: 'context', text: `? ${path}: cannot be compared` }]
  }
}

export function ConfigChanges({ label, changes }: { label: string; changes: ConfigChange[] }) {
  const lines = useMemo(() => changes.flatMap(toLines), [changes])
  return <DiffView label={label} lines={lines} />
}
