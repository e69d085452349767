import type { Throughput } from '../gen/muster/v1/status_pb'
import type { ThroughputHistory } from '../gen/muster/v1/usage_pb'
import { rate } from './usage'

export type ThroughputStep = Throughput & { fromMs: number; toMs: number }

/** A rate that lacks some agents is a lower bound. */
export const sentLabel = ({ sent, measuredShare, incomplete }: Throughput) =>
  `${incomplete || measuredShare < 1 ? '≥' : ''}${rate(sent)}`

/** The points in runs without a gap. */
export function runsOf({ points, stepMs }: ThroughputHistory): ThroughputStep[][] {
  const runs: ThroughputStep[][] = []
  for (const { fromMs, throughput } of points) {
    if (!throughput) continue
    const step = { ...throughput, fromMs: Number(fromMs), toMs: Number(fromMs + stepMs) }

    const run = runs.at(-1)
    if (run?.at(-1)?.toMs === step.fromMs) run.push(step)
    else runs.push([step])
  }
  return runs
}

/** Groups items whose positions rise, so that each group begins at least `distance` after the one before. */
export function cluster<T>(items: T[], position: (item: T) => number, distance: number): [T, ...T[]][] {
  const groups: [T, ...T[]][] = []
  for (const item of items) {
    const group = groups.at(-1)
    if (group && position(item) - position(group[0]) < distance) group.push(item)
    else groups.push([item])
  }
  return groups
}
