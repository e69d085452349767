import { call, rpc } from '../../api/client'
import { namedQuery } from '../../api/query'
import { ADVISED_CONDITIONS, type ConditionCount } from '../../model/attention'

/** A team cannot read the fleet's summary. Each of these calls scans the agents, so they go one at a time. */
export const TEAM_CONDITIONS = namedQuery('TeamConditions', null, async (signal) => {
  const conditions: ConditionCount[] = []
  // The map of flows counts the agents that lose data.
  for (const filter of ADVISED_CONDITIONS.filter((it) => it !== 'losing data')) {
    const { total } = await call(rpc.listAgents, { state: filter, pageSize: 1 }, signal)
    conditions.push({ filter, agents: total })
  }
  return conditions
})
