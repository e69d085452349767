import type { Tone } from '../model/status'

const WIDTH = 48
const HEIGHT = 16

/** A trend, scaled from zero so that noise looks flat. It repeats a number beside it, so screen readers skip it. */
export function Sparkline({ values, max, tone }: { values: number[]; max?: number; tone: Tone }) {
  const top = Math.max(max ?? 0, ...values) || 1
  const points = (values.length === 1 ? [...values, ...values] : values)
    .map((value, index, all) => `${(index * WIDTH) / (all.length - 1)},${HEIGHT - 1 - (value / top) * (HEIGHT - 2)}`)
    .join(' ')
  return (
    <svg className="sparkline" width={WIDTH} height={HEIGHT} data-tone={tone} aria-hidden>
      <polygon points={`0,${HEIGHT} ${points} ${WIDTH},${HEIGHT}`} />
      <polyline points={points} />
    </svg>
  )
}
