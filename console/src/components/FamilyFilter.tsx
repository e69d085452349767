import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { Select } from '../ui/fields'
import { useUrlState } from '../ui/hooks'

/** Edits the URL parameter `family`. */
export function FamilyFilter() {
  const url = useUrlState()
  const family = url.get('family')
  const families = useApi(rpc.listFamilies, { pageSize: 1000 }, { poll: POLL.never }).data?.families ?? []
  const names = new Set([...families.map(({ name }) => name), family].filter(Boolean))
  return (
    <Select
      label="Family"
      options={[['', 'All'], ...names]}
      value={family}
      onChange={(event) => url.set({ family: event.target.value })}
    />
  )
}
