import { Link } from 'react-router'
import { count } from '../model/format'
import type { Tone } from '../model/status'

/** A headline number. Zero and a dash do not take its tone. */
export function Stat({
  label,
  value,
  note,
  tone,
  to,
}: {
  label: string
  /** A string is a formatted measurement. */
  value: bigint | string
  note?: string
  tone?: Tone
  to?: string
}) {
  const content = (
    <>
      <span>{label}</span>
      <b data-tone={value === 0n || value === '–' ? undefined : tone}>
        {typeof value === 'string' ? value : count(value)}
      </b>
      {note && <small>{note}</small>}
    </>
  )
  return to ? (
    <Link className="stat" to={to}>
      {content}
    </Link>
  ) : (
    <div className="stat">{content}</div>
  )
}
