import { AGENT_FILTERS, type AgentFilter } from '../../paths'
import { useUrlState } from '../../ui/hooks'

export function useAgentFilter() {
  const url = useUrlState()
  const filter: AgentFilter = Object.fromEntries(
    AGENT_FILTERS.filter((key) => url.get(key)).map((key) => [key, url.get(key)]),
  )
  const { error, rollout, bucket, ...groupFilter } = filter
  return {
    filter,
    /** The same filter for GroupAgents, or `undefined` if it uses a field that GroupAgents lacks. */
    groupFilter: error || rollout || bucket ? undefined : groupFilter,
  }
}
