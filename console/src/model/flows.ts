import { FlowNodeKind, type FlowEdge, type FlowMap, type FlowNode, type FlowTraffic } from '../gen/muster/v1/usage_pb'
import type { AgentFilter } from '../paths'
import { count } from './format'
import type { Status } from './status'
import { byteRate, rate } from './usage'

/** An edge with its ends. */
export type Flow = FlowEdge & { from: FlowNode; to: FlowNode }

export const flowsOf = ({ nodes, edges }: FlowMap): Flow[] =>
  edges.flatMap((edge) => {
    const [from, to] = [nodes[edge.source], nodes[edge.target]]
    return from && to ? [{ ...edge, from, to }] : []
  })

/** A gateway's own agents say which address is theirs, so the address stays in view. */
export const targetOf = ({ to, via }: Flow) => (via.length > 0 ? `${to.name} at ${via.join(', ')}` : to.name)

/** Stays the same while rates change the order of the nodes. */
export const nodeId = ({ kind, name }: FlowNode) => `${kind} ${name}`

export const totalRate = (traffic?: FlowTraffic) =>
  (traffic?.rates ?? []).reduce((total, it) => total + (it.perSecond ?? 0), 0)

/** Empty for a signal that is not configured. A rate that lacks some agents is a lower bound. */
export function signalRate(traffic: FlowTraffic | undefined, signal: string): string {
  const found = traffic?.rates.find((it) => it.signal === signal)
  if (!traffic || !found) return ''
  if (found.perSecond === undefined) return 'unknown'
  return `${traffic.measured < traffic.agents ? '≥' : ''}${rate(found.perSecond)}`
}

/** The bytes of all signals. They are a lower bound if they lack some agents. */
export function totalBytes(traffic?: FlowTraffic): string | undefined {
  if (traffic?.bytesPerSecond === undefined) return undefined
  return `${traffic.measured < traffic.agents ? '≥' : ''}${byteRate(traffic.bytesPerSecond)}`
}

/** Receivers count no bytes. */
export const isExport = ({ from }: Flow) => from.kind !== FlowNodeKind.SOURCE

export const lacksBytes = (flow: Flow) =>
  isExport(flow) && !totalBytes(flow.traffic) && (flow.traffic?.rates ?? []).some((it) => (it.perSecond ?? 0) > 0)

/** The worst comes first. */
export function marks(traffic?: FlowTraffic): (Status & { filter: AgentFilter })[] {
  const { losing = 0n, backlog = 0n, sourceStopped = 0n, unmasked = 0n } = traffic ?? {}
  return [
    losing > 0n && {
      label: `${count(losing)} failing to deliver`,
      tone: 'bad' as const,
      filter: { state: 'losing data' },
    },
    backlog > 0n && { label: `${count(backlog)} with a backlog`, tone: 'warn' as const, filter: { state: 'backlog' } },
    sourceStopped > 0n && {
      label: `${count(sourceStopped)} with a stopped source`,
      tone: 'warn' as const,
      filter: { state: 'source stopped' },
    },
    unmasked > 0n && { label: `${count(unmasked)} not masked`, tone: 'warn' as const, filter: { lacks: 'mask:*' } },
  ].filter((it) => it !== false)
}

const bySearch = (search: FlowNode['search']): AgentFilter => ({
  has: search?.has.join(' '),
  sendsTo: search?.sendsTo.join(' '),
})

/** `undefined` for a folded node, whose agents no filter describes. */
export function agentsOfNode({ folded, kind, role, search }: FlowNode): AgentFilter | undefined {
  if (folded > 0) return undefined
  if (kind !== FlowNodeKind.ROLE) return { state: 'connected', ...bySearch(search) }
  return { state: 'connected', family: role || '(none)' }
}

export function agentsOfFlow({ from, to, search }: Flow): AgentFilter | undefined {
  if (from.folded > 0 || to.folded > 0) return undefined
  return { ...agentsOfNode(from.kind === FlowNodeKind.ROLE ? from : to), ...bySearch(search) }
}
