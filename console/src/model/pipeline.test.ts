import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { HealthSchema } from '../gen/muster/v1/agents_pb'
import { pipelineGraph } from './pipeline'

const CONFIG = `
connectors: {count: {}}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [batch], exporters: [otlp, count]}
    metrics: {receivers: [count], processors: [batch], exporters: [otlp]}
`

test('pipelines share exporters and connectors but not processors', () => {
  const { nodes, edges } = pipelineGraph([CONFIG], undefined)
  const names = new Map(nodes.map(({ id, kind, name }) => [id, `${kind} ${name}`]))
  expect([...names.values()].filter((name) => name === 'processor batch')).toHaveLength(2)
  expect(nodes).toHaveLength(7)
  expect(edges.map((edge) => edge.map((id) => names.get(id)))).toContainEqual(['connector count', 'pipeline metrics'])
})

test('a shared component is unhealthy if it is in any pipeline', () => {
  const health = create(HealthSchema, {
    components: [
      { name: 'pipeline:logs', components: [{ name: 'exporter:otlp', healthy: false }] },
      { name: 'pipeline:metrics', components: [{ name: 'exporter:otlp', healthy: true }] },
    ],
  })
  expect(pipelineGraph([CONFIG], health).nodes.find(({ kind }) => kind === 'exporter')?.health?.healthy).toBe(false)
})

test.each(['', '{', 'service: 3', 'service: {pipelines: [a]}'])('the config %j has no pipelines', (config) => {
  expect(pipelineGraph([config], undefined)).toEqual({ nodes: [], edges: [] })
})
