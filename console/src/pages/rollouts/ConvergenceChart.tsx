import { scaleLinear, scaleUtc } from 'd3-scale'
import { area, curveStepAfter, line } from 'd3-shape'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { count, duration } from '../../model/format'
import { isOpen } from '../../model/rollout'
import { useNow } from '../../ui/hooks'
import { Empty } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'

const WIDTH = 340
const HEIGHT = 170
const MARGIN = { top: 8, right: 14, bottom: 22, left: 34 }

const compact = new Intl.NumberFormat('en-US', { notation: 'compact' })

export function ConvergenceChart({ rollout }: { rollout: Rollout }) {
  const { convergence, window: times } = rollout
  // The server keeps a curve only until the family's next rollout, but keeps the times.
  if (convergence.length === 0 && !times?.converged && !isOpen(rollout)) return null
  return (
    <Card title="Convergence">
      {convergence.length > 0 ? (
        <Curve rollout={rollout} />
      ) : (
        !times?.converged && <Empty title="No agent has converged yet" />
      )}
      {times && times.converged > 0n && (
        <div className="facts-row">
          <Facts
            facts={{ p50: duration(times.p50Ms), p99: duration(times.p99Ms), 'Last agent': duration(times.lastMs) }}
          />
        </div>
      )}
    </Card>
  )
}

function Curve({ rollout: { convergence, total, startedMs, endedMs } }: { rollout: Rollout }) {
  const now = useNow(1000)
  const measured = convergence.map(({ elapsedMs, converged }): [number, number] => [
    Number(elapsedMs),
    Number(converged),
  ])
  const [lastMs, converged] = measured.at(-1) ?? [0, 0]
  const endMs = Math.max(lastMs, (Number(endedMs) || now) - Number(startedMs), 2000)
  const points: [number, number][] = [[0, 0], ...measured, [endMs, converged]]
  const goal = Math.max(converged, total ? Number(total.members - total.unchanged) : 0, 1)

  // A time scale puts ticks on whole seconds, minutes and hours.
  const x = scaleUtc([0, endMs], [MARGIN.left, WIDTH - MARGIN.right])
  const y = scaleLinear([0, goal], [HEIGHT - MARGIN.bottom, MARGIN.top]).nice(4)
  const scaled = points.map(([ms, agents]): [number, number] => [x(ms), y(agents)])

  return (
    <svg
      className="chart"
      viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
      role="img"
      aria-label={`${count(converged)} of ${count(goal)} agents converged within ${duration(lastMs)}`}
    >
      {y
        .ticks(4)
        .filter(Number.isInteger)
        .map((tick) => (
          <g key={tick} transform={`translate(0 ${y(tick)})`}>
            <line x1={MARGIN.left} x2={WIDTH - MARGIN.right} />
            <text x={MARGIN.left - 6} dy="0.32em" textAnchor="end">
              {compact.format(tick)}
            </text>
          </g>
        ))}
      {x
        .ticks(4)
        .map(Number)
        .filter((tick) => tick % 1000 === 0)
        .map((tick) => (
          <text key={tick} x={x(tick)} y={HEIGHT - 5} textAnchor="middle">
            {duration(tick)}
          </text>
        ))}
      <path className="area" d={area().y0(y(0)).curve(curveStepAfter)(scaled) ?? ''} />
      <path className="curve" d={line().curve(curveStepAfter)(scaled) ?? ''} />
    </svg>
  )
}
