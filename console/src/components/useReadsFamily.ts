import { useReadsFleet } from '../api/caller'
import { call, rpc } from '../api/client'
import { namedQuery, POLL, usePolled } from '../api/query'
import { secretKey } from '../model/secret'

const OWN_FAMILIES = namedQuery('own families', null, async (signal) => {
  const [{ families }, { secrets }] = await Promise.all([
    call(rpc.listFamilies, { pageSize: 1000 }, signal),
    call(rpc.listSecrets, {}, signal),
  ])
  const own = secrets.filter(({ shared }) => !shared)
  return [...families.map(({ name }) => name), ...own.map(({ name }) => secretKey(name))]
})

/** Whether the caller can open this family and its rollouts. A team's agents can be in a family that is not the team's. */
export function useReadsFamily(name: string): boolean {
  const readsFleet = useReadsFleet()
  const own = usePolled(OWN_FAMILIES, { poll: POLL.slow, freshMs: POLL.normal, enabled: !readsFleet })
  return readsFleet || own.data?.includes(name) === true
}
