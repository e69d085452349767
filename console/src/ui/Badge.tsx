import type { Status } from '../model/status'

export function Badge({ label, tone }: Status) {
  return (
    <span className="badge" data-tone={tone}>
      {label}
    </span>
  )
}

export function Dot({ label, tone }: Status) {
  return (
    <span className="dot" data-tone={tone}>
      {label}
    </span>
  )
}
