import { call, rpc } from '../../api/client'
import { Connection } from '../../gen/muster/v1/types_pb'
import { withSearch } from '../../model/search'
import { addTerm, quote } from '../../model/selector'
import type { AgentFilter } from '../../paths'

const NAMED_MAX = 50
const PAGE_MAX = 1000
const ADVICE = 'Give these agents a label, and filter by that label.'

async function chosenAgents(filter: AgentFilter, uids?: string[]): Promise<{ uid: string; name: string }[]> {
  if (uids) return (await call(rpc.batchGetAgentUsage, { uids })).agents
  return (await call(rpc.listAgents, { ...withSearch(filter), pageSize: NAMED_MAX + 1 })).agents
}

/** A selector for the ticked agents, or else the listed ones. Within the filter's family, it matches no others. */
export async function exactSelector(filter: AgentFilter, uids?: string[]): Promise<string> {
  const { selector = '*', family, ...others } = filter
  if (!uids && Object.keys(others).length === 0) return selector

  const chosen = await chosenAgents(filter, uids)
  if (chosen.length === 0) throw new Error('No agent matches. Change the filters.')
  if (chosen.length > NAMED_MAX) throw new Error(`At most ${NAMED_MAX} agents can be selected by name. ${ADVICE}`)
  const wanted = new Set(chosen.map(({ uid }) => uid))
  const names = [...new Set(chosen.map(({ name }) => quote(name)))].sort().join(', ')
  for (const key of ['host.name', 'service.instance.id']) {
    const named = addTerm(selector, `${key} in (${names})`)
    const found = await call(rpc.listAgents, { selector: named, family, pageSize: PAGE_MAX })
    const extra = found.agents.filter(({ uid }) => !wanted.has(uid))
    const hasAll = found.agents.length - extra.length === wanted.size && !found.nextPageToken
    if (hasAll && extra.every(({ connection }) => connection === Connection.LEFT)) return named
  }
  throw new Error(`Their names do not tell these agents from others. ${ADVICE}`)
}
