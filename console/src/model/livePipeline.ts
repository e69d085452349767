import type { CollectorError } from '../gen/muster/v1/types_pb'
import { UsageComponentKind, type ComponentTrouble, type LiveRevision, type LiveRole } from '../gen/muster/v1/usage_pb'
import { revision as revisionLabel } from './format'
import type { Component } from './pipeline'
import { enumLabel, type Status } from './status'
import { componentFlow, rate, type Flow } from './usage'

/** Pins and agents that were left behind can spread a role over many. */
const REVISIONS_SHOWN = 3

export const liveRevisionLabel = ({ revision }: LiveRevision) => (revision > 0n ? revisionLabel(revision) : 'baseline')

/** `undefined` if the agents do not report on this component. */
function flowOf(live: LiveRevision, component: Component, agents: number): Flow | undefined {
  if (live.measured === 0n) return undefined
  const flow = componentFlow(live.components, component, agents)
  if (flow || live.hasOmitted) return flow

  // A collector leaves out a counter that is zero. It does not count profiles at all.
  const verb = { receiver: 'accepted', exporter: 'sent', processor: undefined, connector: undefined }[component.kind]
  const isCounted = verb && component.signals.some((signal) => signal !== 'profiles')
  return isCounted ? { label: `${rate(0)} ${verb}`, tone: 'muted' } : undefined
}

/**
 * The rate of a component on all of a role's agents. While they run several revisions, it is one rate for each, and
 * for one agent, so that a canary can be compared with the others. `drawn` is the newer revision of a comparison.
 */
export function liveFlows(role: LiveRole | undefined, component: Component, drawn: bigint): Flow[] {
  const revisions = role?.revisions.slice(0, REVISIONS_SHOWN) ?? []
  const hasIt = ({ revision }: LiveRevision) => component.change !== (revision === drawn ? 'removed' : 'added')

  return revisions.filter(hasIt).flatMap((live) => {
    if (revisions.length === 1) return flowOf(live, component, 1) ?? []
    const flow = flowOf(live, component, Number(live.measured))
    return flow ? { ...flow, label: `${liveRevisionLabel(live)}: ${flow.label}` } : []
  })
}

/** The worst that a component has logged. `errors` has the worst first. */
export function loggedBy(
  errors: CollectorError[],
  { kind, name }: Component,
): { badge: Status; text: string } | undefined {
  const error = errors.find((logged) => logged.kind === kind && logged.component === name)
  if (!error) return undefined
  return {
    badge: error.warning ? { tone: 'warn', label: 'logs warnings' } : { tone: 'bad', label: 'logs errors' },
    text: [error.cause, error.message].filter(Boolean).join(': '),
  }
}

export const troubleKind = ({ kind }: ComponentTrouble) => enumLabel(UsageComponentKind, kind)

/** The troubles of all revisions, with the same trouble at the same component counted together. */
export function troublesOf(role: LiveRole | undefined): ComponentTrouble[] {
  const merged = new Map<string, ComponentTrouble>()
  for (const trouble of role?.revisions.flatMap(({ troubles }) => troubles) ?? []) {
    const key = JSON.stringify([trouble.kind, trouble.id, trouble.state])
    const known = merged.get(key)
    merged.set(key, known ? { ...known, agents: known.agents + trouble.agents } : trouble)
  }
  return [...merged.values()].sort((a, b) => Number(b.failing) - Number(a.failing))
}

export const isTroubled = (role: LiveRole | undefined) =>
  role?.revisions.some(({ unhealthy, troubles }) => unhealthy > 0n || troubles.length > 0) ?? false
