import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { HealthSchema } from '../gen/muster/v1/agents_pb'
import { compare, pipelinesOf, sharedBy, type Component } from './pipeline'

const CONFIG = `
connectors: {count: {}}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [batch], exporters: [otlp, count]}
    metrics: {receivers: [count], processors: [batch], exporters: [otlp]}
`

test('pipelines share exporters, and a connector is at both of its ends', () => {
  const pipelines = pipelinesOf([CONFIG])
  const describe = ({ kind, name, signals }: Component) => `${kind} ${name}: ${signals.join()}`

  expect(sharedBy(pipelines, 'exporters').map(describe)).toEqual([
    'exporter otlp: logs,metrics',
    'connector count: logs',
  ])
  expect(sharedBy(pipelines, 'receivers').map(describe)).toEqual(['receiver otlp: logs', 'connector count: metrics'])
})

test('a shared component is unhealthy if it is in any pipeline', () => {
  const health = create(HealthSchema, {
    components: [
      { name: 'pipeline:logs', components: [{ name: 'exporter:otlp', healthy: false }] },
      { name: 'pipeline:metrics', components: [{ name: 'exporter:otlp', healthy: true }] },
    ],
  })
  expect(sharedBy(pipelinesOf([CONFIG], health), 'exporters')[0]?.health?.healthy).toBe(false)
})

test.each(['', '{', 'service: 3', 'service: {pipelines: [a]}'])('the config %j has no pipelines', (config) => {
  expect(pipelinesOf([config])).toEqual([])
})

test('a comparison keeps what is removed in its place, and ignores the order of exporters', () => {
  const config = (timeout: string, processors: string, exporters: string) =>
    pipelinesOf([
      `{processors: {batch: {timeout: ${timeout}}},
        service: {pipelines: {logs: {processors: [${processors}], exporters: [${exporters}]}}}}`,
    ])
  const [logs] = compare(config('1s', 'a, old, batch', 'x, y'), config('2s', 'a, batch, new', 'y, x'))

  const changes = (components: Component[] = []) => components.map(({ name, change }) => `${name} ${change ?? 'same'}`)
  expect(changes(logs?.processors)).toEqual(['a same', 'old removed', 'batch changed', 'new added'])
  expect(changes(logs?.exporters)).toEqual(['y same', 'x same'])
})
