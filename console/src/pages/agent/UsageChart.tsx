import { StepChart, type Series } from '../../components/StepChart'
import type { UsageInterval } from '../../gen/muster/v1/usage_pb'
import { continuousRuns } from '../../model/usage'

interface Props {
  title: string
  series: [Series<UsageInterval>, ...Series<UsageInterval>[]]
  history: UsageInterval[]
}

/** One agent's history, with a break at each restart. */
export function UsageChart({ title, series, history }: Props) {
  const period: [number, number] = [Number(history[0]?.fromMs), Number(history.at(-1)?.toMs)]
  return <StepChart title={title} series={series} runs={continuousRuns(history)} period={period} />
}
