import {
  create,
  toJson,
  type DescMessage,
  type DescMethodUnary,
  type MessageInitShape,
  type MessageShape,
} from '@bufbuild/protobuf'
import { Code } from '@connectrpc/connect'
import { keepPreviousData, QueryCache, QueryClient, useQuery } from '@tanstack/react-query'
import { call, rpc } from './client'
import { hasCode, isTransient } from './errors'

/** Poll intervals in milliseconds. Hidden tabs do not poll. */
export const POLL = { live: 1000, normal: 5000, slow: 30_000, never: 0 }

const LARGE_FLEET = 10_000
const LARGE_FLEET_POLL_MS = 15_000

export const isLarge = (agents = 0n) => agents > LARGE_FLEET

/** The poll interval of a call whose cost grows with the number of agents. */
export const fleetPoll = (agents?: bigint) => (isLarge(agents) ? LARGE_FLEET_POLL_MS : POLL.normal)

const FRESH_MS = 1000
const RECONNECT_MS = 2000
/** A query waits this many times its last duration, which bounds the load that one console puts on a slow server. */
const IDLE_FACTOR = 20
const MAX_INTERVAL_MS = 60_000

const durationsMs = new Map<string, number>()

export const queryClient: QueryClient = new QueryClient({
  defaultOptions: {
    // The server may be on loopback or a private network, so the browser's online flag says nothing about it.
    queries: { retry: false, staleTime: FRESH_MS, gcTime: 60_000, networkMode: 'always' },
    mutations: { networkMode: 'always' },
  },
  queryCache: new QueryCache({
    // The caller query decides between the sign-in form, the offline banner and the page.
    onError(error, query) {
      if (query.queryKey[0] === rpc.getCaller.name) return
      if (hasCode(error, Code.Unauthenticated) || isTransient(error)) {
        void queryClient.invalidateQueries({ queryKey: [rpc.getCaller.name] }, { cancelRefetch: false })
      }
    },
  }),
})

interface Options<T> {
  poll?: number | ((data: T | undefined) => number)
  enabled?: boolean
  /** How long a result is reused when a component mounts, is enabled or regains focus. Changes always refetch. */
  freshMs?: number
  /** Keep showing the last result while the result for a new input loads. */
  keepPrevious?: boolean
  /** Discard the result when the page closes, so that the next visit never starts from an old one. */
  uncached?: boolean
}

/** The cache key and the fetch function of a read, which may take several calls. */
export function namedQuery<T>(name: string, input: unknown, load: (signal: AbortSignal) => Promise<T>) {
  return {
    queryKey: [name, input] as const,
    queryFn: async ({ signal }: { signal: AbortSignal }) => {
      const started = performance.now()
      const response = await load(signal)
      durationsMs.set(name, performance.now() - started)
      return response
    },
  }
}

export const apiQuery = <I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  input: MessageInitShape<I>,
) => namedQuery(method.name, toJson(method.input, create(method.input, input)), (signal) => call(method, input, signal))

export const useApi = <I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  input: MessageInitShape<I>,
  options?: Options<MessageShape<O>>,
) => usePolled(apiQuery(method, input), options)

export function usePolled<T>(
  query: ReturnType<typeof namedQuery<T>>,
  { poll = POLL.normal, enabled, freshMs = FRESH_MS, keepPrevious, uncached }: Options<T> = {},
) {
  return useQuery<T>({
    ...query,
    enabled,
    staleTime: freshMs,
    ...(uncached && { gcTime: 0 }),
    placeholderData: keepPrevious ? keepPreviousData : undefined,
    // Refetching would reset the sign-in form just as the user returns with a token.
    refetchOnWindowFocus: ({ state }) => poll !== POLL.never && !hasCode(state.error, Code.Unauthenticated),
    refetchInterval({ state }) {
      if (isTransient(state.error)) return RECONNECT_MS
      if (hasCode(state.error, Code.Unauthenticated, Code.PermissionDenied, Code.InvalidArgument, Code.NotFound))
        return false
      const interval = typeof poll === 'function' ? poll(state.data) : poll
      if (interval === POLL.never) return false
      return Math.min(MAX_INTERVAL_MS, Math.max(interval, (durationsMs.get(query.queryKey[0]) ?? 0) * IDLE_FACTOR))
    },
  })
}
