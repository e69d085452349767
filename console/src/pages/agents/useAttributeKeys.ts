import { useAttributeKeysQuery } from '../../api/attributeKeys'
import { GROUP_COLUMNS, isSelectorKey } from '../../model/selector'

/** The attribute and label keys that can be sorted, grouped and selected by. */
export function useAttributeKeys(enabled = true) {
  const query = useAttributeKeysQuery(enabled)
  const keys = (query.data?.keys ?? []).filter(({ key }) => isSelectorKey(key) && !GROUP_COLUMNS.includes(key))
  return { keys, isPending: query.isPending }
}
