import { duration } from '../../model/format'

export function ExpectedDuration({ ms }: { ms: bigint }) {
  if (ms === 0n) return null
  const minutes = Math.ceil(Number(ms) / 60_000)
  return (
    <p>
      Expected duration: <strong>about {duration(minutes * 60_000)}</strong>
    </p>
  )
}
