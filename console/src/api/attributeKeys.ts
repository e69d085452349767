import { rpc } from './client'
import { POLL, useApi } from './query'

/** Listing the keys reads every attribute of every agent, and the result rarely changes. */
const FRESH_MS = 60_000

export const useAttributeKeysQuery = (enabled = true) =>
  useApi(rpc.listAttributeKeys, {}, { poll: POLL.never, freshMs: FRESH_MS, enabled })

/** ListAttributeKeys returns no more, so a longer list may lack a key that exists. */
const KEYS_MAX = 1000

/** Those of the keys that no agent has. None while that is not certain. */
export function useUnknownKeys(wanted: string[], enabled = true): string[] {
  const known = useAttributeKeysQuery(enabled && wanted.length > 0).data
  const isComplete = known && known.keys.length > 0 && known.keys.length < KEYS_MAX && known.unreadable.length === 0
  return isComplete ? wanted.filter((key) => !known.keys.some((it) => it.key === key)) : []
}
