import {
  NoUsageReason,
  UsageComponentKind,
  UsageMetric,
  type ComponentUsage,
  type UsageInterval,
} from '../gen/muster/v1/usage_pb'
import type { Component } from './pipeline'
import { enumLabel, type Tone } from './status'

const significant = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })
const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

/** Three significant digits. A value that is not zero never looks like zero. */
const digits = (value: number, format = significant) =>
  value > 0 && value < 0.1 ? '<0.1' : format.format(value < 1 ? Math.round(value * 10) / 10 : value)

/** Millicores below one core, as Kubernetes writes them. */
export function cpu(cores: number): string {
  if (cores < 0.9995) return `${digits(cores * 1000)}m`
  return `${digits(cores)} ${digits(cores) === '1' ? 'core' : 'cores'}`
}

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

const bytePower = (value: number) => Math.min(Math.max(0, Math.floor(Math.log2(value) / 10)), BYTE_UNITS.length - 1)

export const bytes = (value: number) => `${digits(value / 1024 ** bytePower(value))} ${BYTE_UNITS[bytePower(value)]}`

/** The size of the unit in which `bytes` shows a value. */
export const byteUnit = (value: number) => 1024 ** bytePower(value)

export const rate = (items: number) => `${digits(items, compact)}/s`

export const byteRate = (value = NaN) => (Number.isNaN(value) ? 'unknown' : `${bytes(value)}/s`)

export const BYTES_HINT = 'To count bytes, set `telemetry: {bytes: true}` in the family.'

export const fill = (share: number) => (share > 0 && share < 0.01 ? '<1%' : `${Math.floor(share * 100 + 1e-6)}%`)

/** What an interval and a mean over intervals have in common. */
export type Usage = Pick<UsageInterval, 'cpuCores' | 'accepted' | 'sent' | 'failed' | 'queueFill' | 'bytes'> & {
  rssBytes: number | bigint
}

export interface Quantity {
  label: string
  /** `NaN` if the collector does not count it. */
  value: (usage: Usage) => number
  format: (value: number) => string
  /** The value from which it is shown as a problem. */
  badFrom?: number
  /** The top of its scale, if that is fixed. */
  max?: number
}

/** A quantity that the server can order agents by. */
export interface Measure extends Quantity {
  id: string
  metric: UsageMetric
  /** Of the unformatted value. */
  unit: string
}

export const CPU: Measure = {
  id: 'cpu',
  label: 'CPU',
  metric: UsageMetric.CPU,
  unit: 'cores',
  value: ({ cpuCores }) => cpuCores,
  format: cpu,
}
export const MEMORY: Measure = {
  id: 'memory',
  label: 'Memory',
  metric: UsageMetric.MEMORY,
  unit: 'bytes',
  value: ({ rssBytes }) => Number(rssBytes),
  format: bytes,
}
export const THROUGHPUT: Measure = {
  id: 'throughput',
  label: 'Throughput',
  metric: UsageMetric.THROUGHPUT,
  unit: 'items/s',
  value: ({ accepted }) => accepted,
  format: rate,
}
export const FAILED: Measure = {
  id: 'failed',
  label: 'Failed',
  metric: UsageMetric.FAILED,
  unit: 'items/s',
  value: ({ failed }) => failed,
  format: rate,
  badFrom: Number.MIN_VALUE,
}
export const QUEUE: Measure = {
  id: 'queue',
  label: 'Queue',
  metric: UsageMetric.QUEUE,
  unit: '0 to 1',
  value: ({ queueFill }) => queueFill,
  format: fill,
  badFrom: 0.8,
  max: 1,
}
export const BYTES: Measure = {
  id: 'bytes',
  label: 'Bytes',
  metric: UsageMetric.BYTES,
  unit: 'bytes/s',
  value: (usage) => usage.bytes ?? NaN,
  format: byteRate,
}
export const ACCEPTED: Quantity = { ...THROUGHPUT, label: 'Accepted' }
export const SENT: Quantity = { label: 'Sent', value: ({ sent }) => sent, format: rate }

export const MEASURES = [CPU, MEMORY, THROUGHPUT, BYTES, FAILED, QUEUE]

export const isCounted = ({ value }: Quantity, usage: Usage) => !Number.isNaN(value(usage))

export const isBad = ({ badFrom = Infinity }: Quantity, value: number) => value >= badFrom

/** No attribute key that can be sorted by has a colon. */
export const usageSortKey = ({ id }: Measure) => `usage:${id}`

/** The order that a table's sort value asks of ListTopAgents, or `undefined` if it names no usage column. */
export function usageOrder(sort: string) {
  const measure = MEASURES.find((candidate) => usageSortKey(candidate) === sort.replace(/^-/, ''))
  return measure && { by: measure.metric, ascending: !sort.startsWith('-') }
}

export const noUsageLabel = (reason: NoUsageReason) =>
  reason === NoUsageReason.NOT_CONFIGURED ? 'telemetry is off' : enumLabel(NoUsageReason, reason)

/** The relative change, such as `+12%` or `3.1×`. Empty if there is nothing to compare with. */
export function change(before: number, after: number): string {
  if (before <= 0) return ''
  if (after >= before * 2) return `${(after / before).toFixed(1)}×`
  const percent = Math.round((after / before - 1) * 100)
  return percent === 0 ? '±0%' : `${percent > 0 ? '+' : '−'}${Math.abs(percent)}%`
}

/** Splits a history where the collector restarted or exports are missing, so that no line crosses the gap. */
export function continuousRuns(history: UsageInterval[]): UsageInterval[][] {
  const runs: UsageInterval[][] = []
  for (const interval of history) {
    const run = runs.at(-1)
    const last = run?.at(-1)
    if (run && last?.startedMs === interval.startedMs && interval.fromMs - last.toMs < 1000n) run.push(interval)
    else runs.push([interval])
  }
  return runs
}

/** A processor that buffers records passes on a little more or less than it gets in each interval. */
const REMOVED_SHARE_MIN = 0.01

export interface Flow {
  label: string
  tone: Tone
  /** It is a processor that removes records. */
  removes?: boolean
}

/** The rates of one component, divided among `agents`. `undefined` if it reports no item counts. */
export function componentFlow(
  components: ComponentUsage[],
  component: Pick<Component, 'kind' | 'name' | 'signals'>,
  agents = 1,
): Flow | undefined {
  const own = components.filter(
    ({ kind, id, signal }) =>
      enumLabel(UsageComponentKind, kind) === component.kind &&
      id === component.name &&
      component.signals.includes(signal),
  )
  if (own.length === 0) return undefined

  const total = (field: 'incoming' | 'outgoing' | 'failed') => own.reduce((sum, part) => sum + part[field], 0) / agents
  const [incoming, outgoing, failed] = [total('incoming'), total('outgoing'), total('failed')]

  if (component.kind === 'processor') {
    const removed = incoming - outgoing
    const shareMin = /^filter(\/|$)/.test(component.name) ? 0 : REMOVED_SHARE_MIN
    if (removed <= incoming * shareMin) return { label: rate(outgoing), tone: 'muted' }
    return { label: `removes ${rate(removed)} of ${rate(incoming)}`, tone: 'info', removes: true }
  }

  const queue = Math.max(...own.map(({ queueFill }) => queueFill))
  const [passed, lost] = component.kind === 'receiver' ? ['accepted', 'refused'] : ['sent', 'failed']
  const problems = [failed > 0 && `${rate(failed)} ${lost}`, queue >= 0.01 && `queue ${fill(queue)}`].filter(Boolean)
  return {
    label: [`${rate(outgoing)} ${passed}`, ...problems].join(', '),
    tone: failed > 0 || isBad(QUEUE, queue) ? 'bad' : 'info',
  }
}
