import type { Health } from '../gen/muster/v1/agents_pb'
import { field, isRecord, list, tryParse } from './yaml'

export interface PipelineNode {
  id: string
  kind: 'receiver' | 'processor' | 'exporter' | 'connector' | 'pipeline'
  name: string
  /** For a processor, the signal of its pipeline. */
  signal?: string
  /** `undefined` if the agent reports no health for it. */
  health?: Health
}
export interface PipelineGraph {
  nodes: PipelineNode[]
  edges: [from: string, to: string][]
}

const child = (health: Health | undefined, name: string) => health?.components.find((entry) => entry.name === name)

/** As in the collector, pipelines share receivers, exporters and connectors, and each has its own processors. */
export function pipelineGraph(configs: string[], health: Health | undefined): PipelineGraph {
  const parsed = configs.map(tryParse)
  const entries = (value: unknown) => (isRecord(value) ? Object.entries(value) : [])
  const connectors = new Set(parsed.flatMap((config) => entries(field(config, 'connectors')).map(([name]) => name)))
  // A later file replaces only the stages that it names.
  const pipelines = new Map<string, object>()
  for (const [name, stages] of parsed.flatMap((config) => entries(field(field(config, 'service'), 'pipelines')))) {
    pipelines.set(name, { ...pipelines.get(name), ...Object.fromEntries(entries(stages)) })
  }

  const nodes = new Map<string, PipelineNode>()
  const edges: PipelineGraph['edges'] = []
  for (const [pipeline, spec] of pipelines) {
    const pipelineHealth = child(health, `pipeline:${pipeline}`)
    const names = (key: string) => new Set(list(field(spec, key)).filter((name) => typeof name === 'string'))
    const add = (role: PipelineNode['kind'], name: string) => {
      const kind = (role === 'receiver' || role === 'exporter') && connectors.has(name) ? 'connector' : role
      const id = JSON.stringify([kind, name, kind === 'processor' ? pipeline : ''])
      const reported = kind === 'pipeline' ? pipelineHealth : child(pipelineHealth, `${kind}:${name}`)
      const known = nodes.get(id)?.health
      // A shared component is unhealthy if it is in any pipeline.
      const node: PipelineNode = { id, kind, name, health: known?.healthy === false ? known : (reported ?? known) }
      if (kind === 'processor') node.signal = pipeline.split('/')[0]
      nodes.set(id, node)
      return id
    }

    let last = add('pipeline', pipeline)
    for (const name of names('receivers')) edges.push([add('receiver', name), last])
    for (const name of names('processors')) {
      const processor = add('processor', name)
      edges.push([last, processor])
      last = processor
    }
    for (const name of names('exporters')) edges.push([last, add('exporter', name)])
  }
  return { nodes: [...nodes.values()], edges }
}

/** Leaves out the components that an overlay generates to count sensitive data. */
export function withoutCounting({ nodes, edges }: PipelineGraph): PipelineGraph {
  const kept = nodes.filter(
    ({ name }) => !/^(forward|transform|filter|sensitive_data|nop|logs|traces|metrics)\/muster\.count\./.test(name),
  )
  const ids = new Set(kept.map(({ id }) => id))
  return { nodes: kept, edges: edges.filter((edge) => edge.every((id) => ids.has(id))) }
}

/** The leaves of a health tree, each with the names that lead to it. */
export function healthLeaves(health: Health | undefined, path: string[] = []): { path: string[]; health: Health }[] {
  return (health?.components ?? []).flatMap((component) =>
    component.components.length > 0
      ? healthLeaves(component, [...path, component.name])
      : [{ path: [...path, component.name], health: component }],
  )
}
