import { scaleLinear, scaleUtc } from 'd3-scale'
import { area, line } from 'd3-shape'
import type { LeakInterval } from '../../gen/muster/v1/leaks_pb'
import { timestamp } from '../../model/format'
import { useWidth } from '../../ui/hooks'

const HEIGHT = 160
const MARGIN = { top: 8, right: 8, bottom: 22, left: 58 }
const TICK_SPACING = 110

const percent = new Intl.NumberFormat('en-US', { style: 'percent', maximumSignificantDigits: 2 })
const clock = (ms: number) => timestamp(ms).slice(11, 19)

interface Point {
  ms: number
  /** Undefined where no record was examined. */
  share?: number
}

/** It shows a share, because the newest counts are incomplete: a number of matches would always seem to fall. */
export function LeakChart({ history }: { history: LeakInterval[] }) {
  const [measure, width] = useWidth()
  const points = history.flatMap(({ fromMs, toMs, examined, matched }) =>
    [fromMs, toMs].map((ms): Point => ({ ms: Number(ms), share: examined > 0 ? matched / examined : undefined })),
  )
  const shares = points.flatMap(({ share }) => share ?? [])
  const [fromMs, toMs, peak] = [points[0]?.ms ?? 0, points.at(-1)?.ms ?? 0, Math.max(0, ...shares)]
  const x = scaleUtc([fromMs, toMs], [MARGIN.left, Math.max(MARGIN.left, width - MARGIN.right)])
  const y = scaleLinear([0, peak || 0.01], [HEIGHT - MARGIN.bottom, MARGIN.top]).nice(3)
  const times = x.ticks(Math.max(2, width / TICK_SPACING)).map(Number)
  const isKnown = ({ share }: Point) => share !== undefined
  const [atX, atY] = [({ ms }: Point) => x(ms), ({ share }: Point) => y(share ?? 0)]
  return (
    <div ref={measure}>
      <svg
        className="chart history"
        height={HEIGHT}
        role="img"
        aria-label={`The share of records that match peaked at ${percent.format(peak)}, and is now ${percent.format(shares.at(-1) ?? 0)}.`}
      >
        {y.ticks(3).map((tick) => (
          <g key={tick} transform={`translate(0 ${y(tick)})`}>
            <line x1={MARGIN.left} x2={x(toMs)} />
            <text x={MARGIN.left - 6} dy="0.32em" textAnchor="end">
              {percent.format(tick)}
            </text>
          </g>
        ))}
        {times
          .filter((tick) => tick % 1000 === 0 && x(tick) < width - 24)
          .map((tick) => (
            <text key={tick} x={x(tick)} y={HEIGHT - 5} textAnchor="middle">
              {clock(tick)}
            </text>
          ))}
        <g data-tone={shares.at(-1) === 0 ? 'ok' : 'bad'}>
          <path className="area" d={area<Point>(atX, y(0), atY).defined(isKnown)(points) ?? ''} />
          <path className="curve" d={line<Point>(atX, atY).defined(isKnown)(points) ?? ''} />
        </g>
      </svg>
    </div>
  )
}
