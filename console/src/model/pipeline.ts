import { diffArrays } from 'diff'
import type { Health } from '../gen/muster/v1/agents_pb'
import { field, isRecord, list, tryParse } from './yaml'

export const STAGES = ['receivers', 'processors', 'exporters'] as const
export type Stage = (typeof STAGES)[number]

export type Change = 'added' | 'changed' | 'removed'

export interface Component {
  kind: 'receiver' | 'processor' | 'exporter' | 'connector'
  name: string
  /** Those of the pipelines that it is drawn with. */
  signals: string[]
  /** Its definition in each file that has one. */
  settings: unknown[]
  /** `undefined` if the agent reports no health for it. */
  health?: Health
  change?: Change
}

export interface Pipeline extends Record<Stage, Component[]> {
  name: string
  change?: Change
}

const KIND_OF_STAGE = { receivers: 'receiver', processors: 'processor', exporters: 'exporter' } as const

const child = (health: Health | undefined, name: string) => health?.components.find((entry) => entry.name === name)

const entries = (value: unknown) => (isRecord(value) ? Object.entries(value) : [])

/** The pipelines of a config's files, in which a later file replaces only the stages that it names. */
export function pipelinesOf(configs: string[], health?: Health): Pipeline[] {
  const files = configs.map(tryParse)
  const settingsOf = (kind: string, name: string) =>
    files.map((file) => field(field(file, `${kind}s`), name)).filter((settings) => settings !== undefined)

  const specs = new Map<string, object>()
  for (const [name, stages] of files.flatMap((file) => entries(field(field(file, 'service'), 'pipelines')))) {
    specs.set(name, { ...specs.get(name), ...Object.fromEntries(entries(stages)) })
  }

  return [...specs].map(([pipeline, spec]) => {
    const signals = pipeline.split('/', 1)
    const reported = child(health, `pipeline:${pipeline}`)

    function components(stage: Stage): Component[] {
      const names = new Set(list(field(spec, stage)).filter((name) => typeof name === 'string'))
      return [...names].map((name) => {
        const isConnector = stage !== 'processors' && settingsOf('connector', name).length > 0
        const kind = isConnector ? 'connector' : KIND_OF_STAGE[stage]
        return { kind, name, signals, settings: settingsOf(kind, name), health: child(reported, `${kind}:${name}`) }
      })
    }

    return {
      name: pipeline,
      receivers: components('receivers'),
      processors: components('processors'),
      exporters: components('exporters'),
    }
  })
}

const COUNTING = /^(forward|transform|filter|sensitive_data|nop|logs|traces|metrics)\/muster\.count\./

const isOwn = ({ name }: { name: string }) => !COUNTING.test(name)

/** Leaves out the branch that an overlay generates to count sensitive data. */
export const withoutCounting = (pipelines: Pipeline[]): Pipeline[] =>
  pipelines.filter(isOwn).map((pipeline) => ({
    ...pipeline,
    processors: pipeline.processors.filter(isOwn),
    exporters: pipeline.exporters.filter(isOwn),
  }))

/** The receivers or exporters of these pipelines, each once. As in the collector, pipelines share them. */
export function sharedBy(pipelines: Pipeline[], stage: Stage): Component[] {
  const shared = new Map<string, Component>()
  for (const component of pipelines.flatMap((pipeline) => pipeline[stage])) {
    const known = shared.get(component.name) ?? component
    shared.set(component.name, {
      ...component,
      signals: [...new Set([...known.signals, ...component.signals])],
      // It is unhealthy if it is in any pipeline.
      health: known.health?.healthy === false ? known.health : (component.health ?? known.health),
      change: known.change === component.change ? known.change : 'changed',
    })
  }
  return [...shared.values()]
}

function compareStage(before: Component[], after: Component[]): Component[] {
  const settingsBefore = new Map(before.map(({ name, settings }) => [name, JSON.stringify(settings)]))
  const runs = diffArrays(before, after, { comparator: (a, b) => a.name === b.name })

  return runs.flatMap(({ added, removed, value }) =>
    value.map((component): Component => {
      if (added || removed) return { ...component, change: added ? 'added' : 'removed' }
      const isSame = settingsBefore.get(component.name) === JSON.stringify(component.settings)
      return isSame ? component : { ...component, change: 'changed' }
    }),
  )
}

/** Only the order of processors has a meaning. */
function inOrderOf(model: Component[], components: Component[]): Component[] {
  const position = ({ name }: Component) => model.findIndex((other) => other.name === name)
  return components.toSorted((a, b) => position(a) - position(b))
}

/** The pipelines of both configs in one list, with what differs marked. */
export function compare(before: Pipeline[], after: Pipeline[]): Pipeline[] {
  const names = new Set([...after, ...before].map(({ name }) => name))

  return [...names].map((name) => {
    const [old, next] = [before, after].map((pipelines) => pipelines.find((pipeline) => pipeline.name === name))
    const ends = (stage: Stage) => compareStage(inOrderOf(next?.[stage] ?? [], old?.[stage] ?? []), next?.[stage] ?? [])

    return {
      name,
      change: old ? (next ? undefined : 'removed') : 'added',
      receivers: ends('receivers'),
      processors: compareStage(old?.processors ?? [], next?.processors ?? []),
      exporters: ends('exporters'),
    }
  })
}

/** The leaves of a health tree, each with the names that lead to it. */
export function healthLeaves(health: Health | undefined, path: string[] = []): { path: string[]; health: Health }[] {
  return (health?.components ?? []).flatMap((component) =>
    component.components.length > 0
      ? healthLeaves(component, [...path, component.name])
      : [{ path: [...path, component.name], health: component }],
  )
}
