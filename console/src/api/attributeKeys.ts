import { rpc } from './client'
import { POLL, useApi } from './query'

/** Listing the keys reads every attribute of every agent, and the result rarely changes. */
const FRESH_MS = 60_000

export const useAttributeKeysQuery = (enabled = true) =>
  useApi(rpc.listAttributeKeys, {}, { poll: POLL.never, freshMs: FRESH_MS, enabled })
