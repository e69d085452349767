import { useMemo } from 'react'
import { ChangeKind, type ConfigChange } from '../gen/muster/v1/types_pb'
import type { DiffLine } from '../model/diff'
import { plural } from '../model/format'
import { isCounting } from '../model/generated'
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
  const lines = useMemo(() => changes.filter(({ path }) => !isCounting(path)).flatMap(toLines), [changes])
  const counting = useMemo(() => changes.filter(({ path }) => isCounting(path)).flatMap(toLines), [changes])
  return (
    <>
      {(lines.length > 0 || counting.length === 0) && <DiffView label={label} lines={lines} />}
      {counting.length > 0 && (
        <details>
          <summary className="file-name">
            Components that count sensitive data: {plural(counting.length, 'changed line')}
          </summary>
          <DiffView label={`${label}, counting`} lines={counting} />
        </details>
      )}
    </>
  )
}
