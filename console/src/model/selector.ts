import type { AgentFilter } from '../paths'

/** Agents choose their attribute keys. One with other characters would change the meaning of a selector. */
export const isSelectorKey = (key: string) => /^[A-Za-z0-9_][\w./-]*$/.test(key)

/** Quotes anything that the server could read as a glob, an operator or another term. */
export const quote = (value: string) =>
  /^[A-Za-z0-9][\w.-]*$/.test(value) ? value : `"${value.replace(/["\\]/g, '\\$&')}"`

/** The server groups agents that lack the key under the empty value. */
export const term = (key: string, value: string) => (value === '' ? `!${key}` : `${key} = ${quote(value)}`)

export function addTerm(selector: string, added: string): string {
  const terms = selector.trim().replace(/^\{(.*)\}$/s, '$1')
  if (terms === '' || terms === '*') return added
  return terms === added || terms.endsWith(`, ${added}`) ? terms : `${terms}, ${added}`
}

/** What GroupAgents reads as a column, even if an agent has an attribute of that name. */
export const GROUP_COLUMNS = ['state', 'link', 'family', 'revision', 'version']

/** Narrows a filter to one group of GroupAgents, if a filter can express that group. */
export function narrow(filter: AgentFilter, by: string, value: string): AgentFilter | undefined {
  if (by === 'state' || by === 'link') return { ...filter, state: value }
  if (by === 'family') return value ? { ...filter, family: value } : { ...filter, state: 'unowned' }
  if (by === 'revision' || !isSelectorKey(by)) return undefined
  return { ...filter, selector: addTerm(filter.selector ?? '', term(by === 'version' ? 'service.version' : by, value)) }
}

export type Completion =
  { kind: 'key'; prefix: string; from: number } | { kind: 'value'; key: string; prefix: string; from: number }

function lastTermStart(text: string): number {
  let start = 0
  let depth = 0
  for (const token of text.matchAll(/"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|[(),]/g)) {
    if (token[0] === '(') depth++
    else if (token[0] === ')') depth--
    else if (token[0] === ',' && depth === 0) start = token.index + 1
  }
  return start
}

/** What can be completed at the end of `text`. A completion replaces the text from `from` on. */
export function completionAt(text: string): Completion | undefined {
  const last = text.slice(lastTermStart(text))
  const key = /^\s*!?(?:label:)?([\w./-]*)$/.exec(last)
  if (key) return { kind: 'key', prefix: key[1] ?? '', from: text.length - (key[1] ?? '').length }

  const value = /^\s*(?:label:)?([\w./-]+)(?:\s*(?:[!<>=]?=|[<>])|\s+(?:not ?)?in\s*\((?:[^)]*,)?)\s*([\w.-]*)$/.exec(
    last,
  )
  if (!value) return undefined
  const [, name = '', prefix = ''] = value
  return { kind: 'value', key: name, prefix, from: text.length - prefix.length }
}

/** The keys that a selector's terms test, each once. */
export function selectorKeys(selector: string): string[] {
  const terms = selector.replace(/"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'/g, '').replace(/\([^)]*\)|[{}]/g, '')
  return [...new Set(terms.split(',').flatMap((term) => /^\s*!?(?:label:)?(\w[\w./-]*)/.exec(term)?.[1] ?? []))]
}
