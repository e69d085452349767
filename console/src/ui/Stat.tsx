import { Link } from 'react-router'
import { count } from '../model/format'
import type { Tone } from '../model/status'

/** A headline number. It takes its tone only when it is above zero. */
export function Stat({
  label,
  value,
  note,
  tone,
  to,
}: {
  label: string
  value: bigint
  note?: string
  tone?: Tone
  to?: string
}) {
  const content = (
    <>
      <span>{label}</span>
      <b data-tone={value > 0n ? tone : undefined}>{count(value)}</b>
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
