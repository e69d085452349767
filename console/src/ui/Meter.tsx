import { Link } from 'react-router'
import { count, share } from '../model/format'
import type { Status } from '../model/status'

export interface Segment extends Status {
  value: bigint
  to?: string
}

/** A stacked bar. With `total`, the segments fill only their share of it. */
export function Meter({ segments, total }: { segments: Segment[]; total?: bigint }) {
  const shown = segments.filter(({ value }) => value > 0n)
  const whole = total ?? shown.reduce((sum, { value }) => sum + value, 0n)
  const summary = shown.map(({ value, label }) => `${count(value)} ${label}`).join(', ') || 'none'
  return (
    <div className="meter" role="img" aria-label={summary} title={summary}>
      {shown.map(({ label, tone, value }) => (
        <i key={label} data-tone={tone} style={{ width: `${share(value, whole) * 100}%` }} />
      ))}
    </div>
  )
}

export function Legend({ segments }: { segments: Segment[] }) {
  return (
    <ul className="legend">
      {segments
        .filter(({ value }) => value > 0n)
        .map(({ label, tone, value, to }) => {
          const text = (
            <span className="dot" data-tone={tone}>
              <b>{count(value)}</b> {label}
            </span>
          )
          return <li key={label}>{to ? <Link to={to}>{text}</Link> : text}</li>
        })}
    </ul>
  )
}

/** One linked bar for each segment, scaled to the largest. */
export function BarList({ segments }: { segments: (Segment & { to: string })[] }) {
  const largest = Math.max(...segments.map(({ value }) => Number(value)))
  return (
    <ul className="bar-list">
      {segments.map(({ label, tone, value, to }) => (
        <li key={label}>
          <Link to={to}>
            <span className="truncate">{label}</span>
            <span className="meter">
              <i data-tone={tone} style={{ width: `${share(value, largest) * 100}%` }} />
            </span>
            <b>{count(value)}</b>
          </Link>
        </li>
      ))}
    </ul>
  )
}
