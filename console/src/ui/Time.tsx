import { ago, timestamp } from '../model/format'
import { useNow } from './hooks'

const TICK_MS = 5000

/** A relative time, with the exact one on hover. Zero means that the time is not set. */
export function Time({ ms, unset = '–' }: { ms: bigint; unset?: string }) {
  const elapsed = useNow(TICK_MS) - Number(ms)
  if (ms === 0n) return <span className="muted">{unset}</span>
  // An event since the last tick would otherwise appear to be in the future.
  return <span title={timestamp(ms)}>{ago(elapsed < 0 && elapsed > -TICK_MS ? 0 : elapsed)}</span>
}
