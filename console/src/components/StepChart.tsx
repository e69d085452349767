import { scaleLinear, scaleUtc } from 'd3-scale'
import { area, line } from 'd3-shape'
import { useState, type PointerEvent, type ReactNode } from 'react'
import { timestamp } from '../model/format'
import type { Tone } from '../model/status'
import { byteRate, bytes, byteUnit } from '../model/usage'
import { useWidth } from '../ui/hooks'
import { Card } from '../ui/Page'

const HEIGHT = 160
const MARGIN = { top: 8, right: 8, bottom: 22, left: 68 }
const PLOT_HEIGHT = HEIGHT - MARGIN.top - MARGIN.bottom
const TICK_SPACING = 110

interface Step {
  fromMs: bigint | number
  toMs: bigint | number
}

export interface Series<T> {
  label: string
  value: (step: T) => number
  format: (value: number) => string
  tone: Tone
  /** The top of the scale, if that is fixed. */
  max?: number
  /** Keeps it visible where it coincides with an earlier series. */
  dashed?: boolean
}

interface Props<T> {
  title: string
  /** They share the unit of the first. */
  series: [Series<T>, ...Series<T>[]]
  /** Oldest first. No line crosses from one run to the next. */
  runs: T[][]
  period: [fromMs: number, toMs: number]
  /** Whether the values of a step lack some agents. It is shaded. */
  isPartial?: (step: T) => boolean
  /** The last step no longer holds, so the header does not show it. */
  hasEnded?: boolean
  /** Times that get a vertical line. */
  marks?: number[]
  /** Drawn above the plot, given the position of a time in pixels. */
  above?: (x: (ms: number) => number) => ReactNode
  /** Added to the header, given the step that it shows. */
  aside?: (step: T | undefined) => ReactNode
  children?: ReactNode
}

const clock = (ms: number | bigint, seconds = true) => timestamp(ms).slice(11, seconds ? 19 : 16)

/** Values over time, as a step for each interval. The header shows the step under the pointer, or the last. */
export function StepChart<T extends Step>(props: Props<T>) {
  const { title, series, runs, period, isPartial, hasEnded, marks = [], above, aside, children } = props
  const [measure, width] = useWidth()
  const [pointerMs, setPointerMs] = useState<number>()

  const steps = runs.flat()
  const pointed = steps.find(({ fromMs, toMs }) => pointerMs !== undefined && fromMs <= pointerMs && pointerMs <= toMs)
  const shown = pointerMs === undefined && !hasEnded ? steps.at(-1) : pointed

  // Ticks are round numbers in the unit that they are shown in.
  const [{ format, max }] = series
  const peakOf = ({ value }: Series<T>) => Math.max(0, ...steps.map(value))
  const peak = Math.max(max ?? 0, ...series.map(peakOf)) || 1
  const unit = format === bytes || format === byteRate ? byteUnit(peak) : 1

  const [fromMs, toMs] = period
  const y = scaleLinear([0, peak / unit], [HEIGHT - MARGIN.bottom, MARGIN.top]).nice(3)
  const x = scaleUtc(period, [MARGIN.left, Math.max(MARGIN.left, width - MARGIN.right)]).clamp(true)
  const times = x.ticks(Math.max(2, width / TICK_SPACING)).map(Number)
  const hasSeconds = times.some((tick) => tick % 60_000 !== 0)

  const corners = (run: T[], { value }: Series<T>) =>
    run.flatMap((step) =>
      [step.fromMs, step.toMs].map((ms): [number, number] => [x(Number(ms)), y(value(step) / unit)]),
    )
  const column = (step: T) => ({
    x: x(Number(step.fromMs)),
    y: MARGIN.top,
    width: x(Number(step.toMs)) - x(Number(step.fromMs)),
    height: PLOT_HEIGHT,
  })
  const onPointerMove = ({ clientX, currentTarget }: PointerEvent) =>
    setPointerMs(Number(x.invert(clientX - currentTarget.getBoundingClientRect().left)))

  const peaks = series.map((one) => `${one.label} peaked at ${format(peakOf(one))}.`).join(' ')
  const readings = (
    <>
      {pointerMs !== undefined && <span>{pointed ? clock(pointed.toMs) : `${clock(pointerMs)} not measured`}</span>}
      {shown &&
        series.map((one) => (
          <span key={one.label} className="dot reading" data-tone={one.tone}>
            {series.length > 1 && `${one.label} `}
            <b>{format(one.value(shown))}</b>
          </span>
        ))}
      {aside?.(shown)}
    </>
  )

  return (
    <Card title={title} aside={readings}>
      <div ref={measure}>
        {width > 0 && above?.((ms) => x(ms))}
        <svg
          className="chart history"
          height={HEIGHT}
          role="img"
          aria-label={`From ${clock(fromMs)} to ${clock(toMs)} UTC. ${peaks}`}
          onPointerMove={onPointerMove}
          onPointerLeave={() => setPointerMs(undefined)}
        >
          {pointed && <rect {...column(pointed)} />}
          {steps
            .filter((step) => isPartial?.(step))
            .map((step) => (
              <rect key={step.fromMs} className="gap" {...column(step)} />
            ))}
          {y.ticks(3).map((tick) => (
            <g key={tick} transform={`translate(0 ${y(tick)})`}>
              <line x1={MARGIN.left} x2={x(toMs)} />
              <text x={MARGIN.left - 6} dy="0.32em" textAnchor="end">
                {tick === 0 ? '0' : format(tick * unit)}
              </text>
            </g>
          ))}
          {times
            .filter((tick) => tick % 1000 === 0 && x(tick) < width - 24)
            .map((tick) => (
              <text key={tick} x={x(tick)} y={HEIGHT - 5} textAnchor="middle">
                {clock(tick, hasSeconds)}
              </text>
            ))}
          {series.map((one, order) =>
            runs.map((run, index) => (
              <g key={`${one.label}/${index}`} data-tone={one.tone}>
                {order === 0 && <path className="area" d={area().y0(y(0))(corners(run, one)) ?? ''} />}
                {(order === 0 || peakOf(one) > 0 || one.dashed) && (
                  <path
                    className="curve"
                    strokeDasharray={one.dashed ? '4 4' : undefined}
                    d={line()(corners(run, one)) ?? ''}
                  />
                )}
              </g>
            )),
          )}
          <g className="rollout-mark">
            {marks.map((ms, index) => (
              <line key={index} x1={x(ms)} x2={x(ms)} y2={HEIGHT - MARGIN.bottom} />
            ))}
          </g>
        </svg>
      </div>
      {children}
    </Card>
  )
}
