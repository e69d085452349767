import { scaleLinear, scaleUtc } from 'd3-scale'
import { area, line } from 'd3-shape'
import type { LeakInterval, LeakRollout } from '../../gen/muster/v1/leaks_pb'
import { revision, timestamp } from '../../model/format'
import { shareLabel } from '../../model/leaks'
import type { Tone } from '../../model/status'
import { useWidth } from '../../ui/hooks'

const HEIGHT = 160
const MARGIN = { top: 18, right: 8, bottom: 22, left: 72 }
const TICK_SPACING = 110

const DAY_MS = 86_400_000
/** A label would overlap that of a rollout which is nearer than this. */
const LABEL_SPACING = 36

/** Midnight shows the date, and any other time the clock. */
const clock = (ms: number) => (ms % DAY_MS === 0 ? timestamp(ms).slice(0, 10) : timestamp(ms).slice(11, 19))

interface Point {
  ms: number
  /** Undefined where no record was examined. */
  share?: number
}

/** It shows a share, because the newest counts are incomplete: a number of matches would always seem to fall. */
export function LeakChart({
  history,
  rollouts,
  tone,
}: {
  history: LeakInterval[]
  rollouts: LeakRollout[]
  tone: Tone
}) {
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
        aria-label={`The share of records that match peaked at ${shareLabel(peak)}, and is now ${shareLabel(shares.at(-1) ?? 0)}.`}
      >
        {history
          .filter(({ unwatched }) => unwatched > 0)
          .map((gap) => {
            const [left, height] = [x(Number(gap.fromMs)), Math.max(3, gap.unwatched * (y(0) - MARGIN.top))]
            return (
              <rect
                key={gap.fromMs}
                className="gap"
                x={left}
                y={MARGIN.top}
                width={x(Number(gap.toMs)) - left}
                height={height}
              >
                <title>{`${shareLabel(gap.unwatched)} not watched from ${timestamp(gap.fromMs)}`}</title>
              </rect>
            )
          })}
        {rollouts.map((rollout, at) => {
          const [left, next] = [x(Number(rollout.startedMs)), rollouts[at + 1]]
          return (
            <g key={rollout.id} className="rollout-mark" transform={`translate(${left} 0)`}>
              <title>{`${rollout.family} ${revision(rollout.revision)} started at ${timestamp(rollout.startedMs)}`}</title>
              <line y1={MARGIN.top - 4} y2={y(0)} />
              {(!next || x(Number(next.startedMs)) - left > LABEL_SPACING) && (
                <text y={10} textAnchor="middle">
                  {revision(rollout.revision)}
                </text>
              )}
            </g>
          )
        })}
        {y.ticks(3).map((tick) => (
          <g key={tick} transform={`translate(0 ${y(tick)})`}>
            <line x1={MARGIN.left} x2={x(toMs)} />
            <text x={MARGIN.left - 6} dy="0.32em" textAnchor="end">
              {shareLabel(tick, peak)}
            </text>
          </g>
        ))}
        {times
          .filter((tick) => tick % 1000 === 0 && x(tick) < width - 32)
          .map((tick) => (
            <text key={tick} x={x(tick)} y={HEIGHT - 5} textAnchor="middle">
              {clock(tick)}
            </text>
          ))}
        <g data-tone={tone}>
          <path className="area" d={area<Point>(atX, y(0), atY).defined(isKnown)(points) ?? ''} />
          <path className="curve" d={line<Point>(atX, atY).defined(isKnown)(points) ?? ''} />
        </g>
      </svg>
      <small className="muted">Grey is the share of agent time that was not watched. Dashed lines are rollouts.</small>
    </div>
  )
}
