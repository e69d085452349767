import { fleetPoll, namedQuery, POLL, usePolled } from '../../api/query'
import { usageOrder } from '../../model/usage'
import type { AgentFilter } from '../../paths'
import { useUrlState } from '../../ui/hooks'
import { PAGE_SIZE } from '../../ui/Pager'
import { attributeKeys, DEFAULT_COLUMNS, isUsageColumn } from './columns'
import { fetchRows } from './fetchRows'

function useRequest(filter: AgentFilter) {
  const url = useUrlState()
  const ids = url.get('columns') ? url.get('columns').split(',') : DEFAULT_COLUMNS
  const withUsage = ids.some(isUsageColumn)
  const sortsByUsage = usageOrder(url.get('sort')) !== undefined
  // ListTopAgents has no other filters.
  const rankable = Object.keys(filter).every((key) => key === 'selector' || key === 'family')
  const ranked = sortsByUsage && withUsage && rankable
  const sort = sortsByUsage && !ranked ? '' : url.get('sort')
  const request = { ...filter, sort, attributes: attributeKeys(ids), withUsage }
  const page = { pageSize: PAGE_SIZE, pageToken: url.get('page') }
  return {
    ids,
    ranked,
    cannotRank: sortsByUsage && withUsage && !rankable,
    request,
    rows: namedQuery('agent rows', [request, page], async (signal) => ({
      ...(await fetchRows(request, page, signal)),
      ranked,
    })),
  }
}

/** The page of agents that the URL asks for, with its column IDs and the request without paging. */
export function useAgentRows(filter: AgentFilter) {
  const { rows, ...view } = useRequest(filter)
  const query = usePolled(rows, { poll: (data) => fleetPoll(data?.total), keepPrevious: true })
  // Ranked rows stay on screen while the next order loads, and they lack the other columns' fields.
  const partial = view.ranked || query.data?.ranked
  const shownIds = partial ? view.ids.filter((id) => ['family', 'uid'].includes(id) || isUsageColumn(id)) : view.ids
  return { ...view, shownIds, query }
}

/** Whether `useAgentRows` still waits for its first response. This sends no request. */
export function useRowsPending(filter: AgentFilter): boolean {
  return !usePolled(useRequest(filter).rows, { poll: POLL.never, enabled: false }).isFetched
}

/** How many agents `useAgentRows` has found. This sends no request. */
export function useRowsTotal(filter: AgentFilter): bigint | undefined {
  return usePolled(useRequest(filter).rows, { poll: POLL.never, enabled: false }).data?.total
}
