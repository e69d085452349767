import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { ComponentUsageSchema, UsageComponentKind, UsageIntervalSchema, UsageMetric } from '../gen/muster/v1/usage_pb'
import type { Component } from './pipeline'
import { BYTES, bytes, change, componentFlow, continuousRuns, cpu, fill, rate, usageOrder } from './usage'

test('measurements have three digits, and a small one is not shown as zero', () => {
  expect([0, 0.00002, 0.0123, 0.9996, 2.5].map(cpu)).toEqual(['0m', '<0.1m', '12.3m', '1 core', '2.5 cores'])
  expect([0, 512, 150 * 2 ** 20, 1.5 * 2 ** 30].map(bytes)).toEqual(['0 B', '512 B', '150 MiB', '1.5 GiB'])
  expect([0, 0.01, 0.25, 999, 12_345].map(rate)).toEqual(['0/s', '<0.1/s', '0.3/s', '999/s', '12.3K/s'])
  expect([0, 0.001, 0.29, 0.999, 1].map(fill)).toEqual(['0%', '<1%', '29%', '99%', '100%'])
})

test('a change is a percentage, or a factor from twice as much', () => {
  expect([112, 100.2, 0, 310].map((after) => change(100, after))).toEqual(['+12%', '±0%', '−100%', '3.1×'])
  expect(change(0, 5)).toBe('')
})

test('an attribute named like a usage column is not sorted by usage', () => {
  expect(usageOrder('-usage:memory')).toEqual({ by: UsageMetric.MEMORY, ascending: false })
  expect(usageOrder('usage:cpu')).toEqual({ by: UsageMetric.CPU, ascending: true })
  expect(usageOrder('cpu')).toBeUndefined()
})

test('a history breaks at missing exports and at restarts', () => {
  const interval = (minute: bigint, startedMs = 0n) =>
    create(UsageIntervalSchema, { fromMs: minute * 60_000n, toMs: (minute + 1n) * 60_000n, startedMs })
  const runs = continuousRuns([interval(0n), interval(1n), interval(3n), interval(4n, 240_000n)])
  expect(runs.map((run) => run.length)).toEqual([2, 1, 1])
})

test('a shared component sums its signals, and a processor shows only that of its pipeline', () => {
  const { RECEIVER, PROCESSOR, EXPORTER } = UsageComponentKind
  const components = [
    { kind: RECEIVER, id: 'otlp', signal: 'logs', incoming: 100, outgoing: 100 },
    { kind: RECEIVER, id: 'otlp', signal: 'traces', incoming: 20, outgoing: 20 },
    { kind: PROCESSOR, id: 'filter', signal: 'logs', incoming: 100, outgoing: 10 },
    { kind: PROCESSOR, id: 'filter', signal: 'traces', incoming: 20, outgoing: 20 },
    { kind: EXPORTER, id: 'otlp', signal: 'logs', incoming: 10, failed: 10, queueFill: 0.5 },
  ].map((fields) => create(ComponentUsageSchema, fields))

  const flow = (kind: Component['kind'], name: string, signals = ['logs'], agents = 1) =>
    componentFlow(components, { kind, name, signals }, agents)

  expect(flow('receiver', 'otlp', ['logs', 'traces'])).toEqual({ label: '120/s accepted', tone: 'info' })
  expect(flow('receiver', 'otlp', ['logs'], 4)?.label).toBe('25/s accepted')
  expect(flow('processor', 'filter')?.label).toBe('removes 90/s of 100/s')
  expect(flow('processor', 'filter', ['traces'])?.label).toBe('20/s')
  expect(flow('exporter', 'otlp')).toEqual({ label: '0/s sent, 10/s failed, queue 50%', tone: 'bad' })
  expect(flow('processor', 'batch')).toBeUndefined()
})

test('bytes that are not counted are not zero', () => {
  const shown = (value?: number) => BYTES.format(BYTES.value(create(UsageIntervalSchema, { bytes: value })))
  expect([undefined, 0, 1536].map(shown)).toEqual(['unknown', '0 B/s', '1.5 KiB/s'])
  expect(usageOrder('-usage:bytes')).toEqual({ by: UsageMetric.BYTES, ascending: false })
})
