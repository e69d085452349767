import { create } from '@bufbuild/protobuf'
import { call, rpc } from '../../api/client'
import { AgentSchema, type Agent, type ConfigSearchResult } from '../../gen/muster/v1/agents_pb'
import type { UnreadablePartition } from '../../gen/muster/v1/types_pb'
import type { AgentUsage } from '../../gen/muster/v1/usage_pb'
import { withSearch } from '../../model/search'
import { usageOrder } from '../../model/usage'
import type { AgentFilter } from '../../paths'

export type AgentRow = Agent & { usage?: AgentUsage }

export type RowsRequest = AgentFilter & { sort: string; attributes: string[]; withUsage: boolean }

interface Rows {
  agents: AgentRow[]
  nextPageToken: string
  total: bigint
  unreadable: UnreadablePartition[]
  config?: ConfigSearchResult
  /** Matching agents that an order by usage leaves out. */
  withoutUsage: bigint
}

/** One page of the catalog. Rows that are ordered by usage have only a name, an owner and their usage. */
export async function fetchRows(
  { withUsage, ...request }: RowsRequest,
  page: { pageSize: number; pageToken: string },
  signal: AbortSignal,
): Promise<Rows> {
  const order = usageOrder(request.sort)
  if (order) {
    const { selector, family } = request
    const top = await call(rpc.listTopAgents, { selector, family, ...order, ...page }, signal)
    const agents = top.agents.map((usage) => ({
      ...create(AgentSchema, { uid: usage.uid, name: usage.name, family: usage.family, role: usage.role }),
      usage,
    }))
    return { ...top, agents }
  }

  const list = { ...(await call(rpc.listAgents, { ...withSearch(request), ...page }, signal)), withoutUsage: 0n }
  if (!withUsage || list.agents.length === 0) return list
  const batch = await call(rpc.batchGetAgentUsage, { uids: list.agents.map(({ uid }) => uid) }, signal)
  const usages = new Map(batch.agents.map((usage) => [usage.uid, usage]))
  return { ...list, agents: list.agents.map((agent) => ({ ...agent, usage: usages.get(agent.uid) })) }
}
