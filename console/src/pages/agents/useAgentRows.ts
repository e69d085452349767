import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import type { AgentFilter } from '../../paths'
import { useUrlState } from '../../ui/hooks'
import { PAGE_SIZE } from '../../ui/Pager'
import { attributeKeys, DEFAULT_COLUMNS } from './columns'

function useRequest(filter: AgentFilter) {
  const url = useUrlState()
  const ids = url.get('columns') ? url.get('columns').split(',') : DEFAULT_COLUMNS
  const request = { ...filter, sort: url.get('sort'), attributes: attributeKeys(ids) }
  return { ids, request, page: { ...request, pageSize: PAGE_SIZE, pageToken: url.get('page') } }
}

/** The page of agents that the URL asks for, with its column IDs and the request without paging. */
export function useAgentRows(filter: AgentFilter) {
  const { ids, request, page } = useRequest(filter)
  const query = useApi(rpc.listAgents, page, { poll: (data) => fleetPoll(data?.total), keepPrevious: true })
  return { ids, request, query }
}

/** Whether `useAgentRows` still waits for its first response. This sends no request. */
export function useRowsPending(filter: AgentFilter): boolean {
  return !useApi(rpc.listAgents, useRequest(filter).page, { poll: POLL.never, enabled: false }).isFetched
}
