import type { DiffLine } from '../model/diff'
import { count } from '../model/format'
import { Empty } from './Notice'

const LINES_MAX = 3000

export function DiffView({ label, lines }: { label: string; lines: DiffLine[] }) {
  if (lines.length === 0) return <Empty title="No differences" />
  return (
    <div className="diff" tabIndex={0} role="group" aria-label={label}>
      {lines.slice(0, LINES_MAX).map(({ kind, text }, index) => (
        <div key={index} data-kind={kind}>
          {text}
        </div>
      ))}
      {lines.length > LINES_MAX && (
        <div data-kind="header">{count(lines.length - LINES_MAX)} more lines are not shown.</div>
      )}
    </div>
  )
}
