import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { GROUP_COLUMNS, isSelectorKey } from '../../model/selector'

/** The attribute and label keys that can be sorted, grouped and selected by. */
export function useAttributeKeys() {
  const query = useApi(rpc.listAttributeKeys, {}, { poll: POLL.never })
  const keys = (query.data?.keys ?? []).filter(({ key }) => isSelectorKey(key) && !GROUP_COLUMNS.includes(key))
  return { keys, isPending: query.isPending }
}
