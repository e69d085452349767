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

/** The components of a `lacks` search that an overlay can insert into a pipeline. */
export const insertable = (lacks?: string) =>
  terms(lacks).flatMap((term) => {
    const [, kind, type] = /^(receiver|processor|exporter):(\w+)(?:\/\S+)?$/.exec(term) ?? []
    if (!kind || !type) return []
    // A bare type gets a name, because a family may define that ID with other settings.
    return [{ kind, type, id: term.includes('/') ? term.slice(kind.length + 1) : `${type}/overlay` }]
  })

export const canFixWithOverlay = (lacks?: string) =>
  insertable(lacks).length > 0 || terms(lacks).some((term) => term.startsWith('mask:'))
