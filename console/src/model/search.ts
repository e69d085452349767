import { CONFIG_FILTERS, type AgentFilter } from '../paths'

/** Component IDs and globs contain no commas or spaces. */
const terms = (text = '') => text.split(/[\s,]+/).filter(Boolean)

export const hasSearch = (filter: AgentFilter) => CONFIG_FILTERS.some((key) => filter[key])

/** The fields of ListAgents and GroupAgents for a filter, in which a config search is one message. */
export function withSearch<T extends AgentFilter>(filter: T) {
  const { has, lacks, pipeline, sendsTo, unknown, ...rest } = filter
  const config = { has: terms(has), lacks: terms(lacks), pipeline, sendsTo: terms(sendsTo), unknown: Boolean(unknown) }
  return { ...rest, config: hasSearch(filter) ? config : undefined }
}

/** Replaces a filter's config search. */
export const replaceSearch = (filter: AgentFilter, search: AgentFilter): AgentFilter => ({
  ...filter,
  ...Object.fromEntries(CONFIG_FILTERS.map((key) => [key, search[key]])),
})
