import type { ConfigSearch, ListAgentsRequest } from './gen/muster/v1/agents_pb'
import { overlayName } from './model/overlay'
import { secretName } from './model/secret'

export const CONFIG_FILTERS = ['has', 'lacks', 'pipeline', 'sendsTo', 'unknown'] satisfies (keyof ConfigSearch)[]

/** The filters of the agent catalog. Each is a URL parameter, and a field of ListAgentsRequest or of its search. */
export const AGENT_FILTERS = [
  'selector',
  'text',
  'state',
  'family',
  'error',
  'rollout',
  'bucket',
  ...CONFIG_FILTERS,
] satisfies (keyof ListAgentsRequest | keyof ConfigSearch)[]
export type AgentFilter = Partial<Record<(typeof AGENT_FILTERS)[number], string>>

type Params = Record<string, string | bigint | undefined>

function withParams(path: string, params: Params = {}): string {
  const search = new URLSearchParams()
  for (const [key, value] of Object.entries(params)) if (value) search.set(key, String(value))
  return search.size > 0 ? `${path}?${search.toString()}` : path
}

const segment = encodeURIComponent

const overlay = (name: string, version?: bigint) => withParams(`/overlays/${segment(name)}`, { version })
const secret = (name: string) => `/secrets/${segment(name)}`
const editOverlay = (name: string) => `${overlay(name)}/edit`

// `_new` cannot be the name of an object. Like the API, `family` and `editFamily` accept `overlay/NAME`, and `family` `secret/NAME`.
export const paths = {
  agents: (params?: AgentFilter & { view?: string; by?: string }) => withParams('/agents', params),
  agent: (uid: string) => `/agents/${segment(uid)}`,
  agentUsage: (uid: string) => `/agents/${segment(uid)}?tab=usage`,
  usage: (params?: { view?: 'outliers'; family?: string }) => withParams('/usage', params),
  family(this: void, name: string, params?: { revision?: bigint; from?: bigint; tab?: string; canary?: string }) {
    const stored = secretName(name)
    if (stored) return secret(stored)
    const named = overlayName(name)
    return named ? overlay(named, params?.revision) : withParams(`/families/${segment(name)}`, params)
  },
  leaks: (params?: { family?: string }) => withParams('/leaks', params),
  importFamily: () => '/families/_import',
  newFamily: (params?: { selector?: string; agent?: string; name?: string }) => withParams('/families/_new', params),
  editFamily(name: string, params?: { canary?: string; revision?: bigint }) {
    const named = overlayName(name)
    return withParams(named ? editOverlay(named) : `/families/${segment(name)}/edit`, params)
  },
  overlay,
  newOverlay: (params?: Pick<AgentFilter, 'lacks' | 'pipeline'>) => withParams('/overlays/_new', params),
  editOverlay,
  secret,
  tenant: (name: string) => `/tenants/${segment(name)}`,
  compliance: (params?: { rule?: string }) => withParams('/compliance', params),
  newPolicy: () => '/compliance/policies/_new',
  editPolicy: (name: string) => `/compliance/policies/${segment(name)}/edit`,
  preview: (id: string) => `/previews/${segment(id)}`,
  rollout: (id: string) => `/rollouts/${segment(id)}`,
  newPlan: () => '/plans/_new',
  editPlan: (name: string) => `/plans/${segment(name)}/edit`,
  /** An object's events include those of agents and the controller. */
  audit: (params?: { object: string }) => withParams('/audit', params && { ...params, view: 'all' }),
}
