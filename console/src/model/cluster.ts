import type { ClusterNode, RepairHold } from '../gen/muster/v1/cluster_pb'
import { duration, timestamp } from './format'
import type { Status } from './status'

/** Every problem of a node, the worst first, or `up`. */
export function nodeStatuses(node: ClusterNode): Status[] {
  const { answers, lost, replicas, unreachable, clockAheadMs, leaves, slow } = node
  if (lost) return [{ label: 'lost', tone: replicas > 0 ? 'bad' : 'warn' }]
  if (!answers) return [{ label: 'unreachable', tone: 'bad' }]

  const problems: Status[] = []
  if (unreachable) problems.push({ label: 'cannot be called', tone: 'bad' })
  if (clockAheadMs > 0n) problems.push({ label: `clock ${duration(clockAheadMs)} ahead`, tone: 'bad' })
  if (clockAheadMs < 0n) problems.push({ label: `clock ${duration(-clockAheadMs)} behind`, tone: 'bad' })
  if (leaves) problems.push({ label: 'leaving', tone: 'warn' })
  if (slow) problems.push({ label: 'slow disk', tone: 'warn' })
  return problems.length > 0 ? problems : [{ label: 'up', tone: 'ok' }]
}

export const holdTitle = ({ actor, untilMs }: RepairHold) => `Repair is held by ${actor} until ${timestamp(untilMs)}`
