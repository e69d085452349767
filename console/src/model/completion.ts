import type { ComponentCompletion } from '../gen/muster/v1/authoring_pb'
import { plural } from './format'
import { parsePath } from './manifest'

export interface Suggestion {
  label: string
  /** The text to insert, if it is not the label. */
  apply?: string
  detail?: string
}

/** The place of the cursor in a collector config. */
export interface Place {
  /** The keys above the cursor, from the top of the config. */
  path: string[]
  /** The cursor is in a list, not at the start of a key. */
  inList: boolean
  /** What has been typed of the word. */
  word: string
  /** The lines of the whole config. */
  config: string[]
}

type Component = Pick<ComponentCompletion, 'kind' | 'type' | 'agents' | 'settings'>

const SECTIONS = ['receivers', 'processors', 'exporters', 'connectors', 'extensions']
const SIGNALS = ['logs', 'metrics', 'traces']
const PIPELINE_KEYS = SECTIONS.slice(0, 3)

const indentOf = (line: string) => line.search(/\S|$/)
const isContent = (line: string) => /^\s*[^\s#]/.test(line)
const keyOf = (line: string) => /^\s*["']?([^\s"'#-][^"']*?)["']?:(?:\s|$)/.exec(line)?.[1]
const opensBlock = (line: string) => /:\s+\|[\d+-]*\s*(?:#.*)?$/.test(line)

/**
 * Reads indentation instead of parsing, because a config is rarely valid YAML while it is being typed.
 * `text` is a manifest, unless it `isConfig` itself.
 */
export function placeAt(text: string, offset: number, isConfig = false): Place | undefined {
  const above = text.slice(0, offset).split('\n')
  const typed = /^(\s*)(?:(- )|([\w/.-]+):\s*\[(?:[^\]]*,)?\s*)?([\w/.-]*)$/.exec(above.pop() ?? '')
  if (!typed) return undefined
  const [, margin = '', dash, listKey, word = ''] = typed
  const path = listKey ? [listKey] : []
  const inList = Boolean(dash ?? listKey)
  // The items of a list may be at the indentation of its key.
  let limit = margin.length + (dash ? 1 : 0)
  for (let index = above.length - 1; index >= 0; index--) {
    const line = above[index] ?? ''
    const key = keyOf(line)
    if (key === undefined || indentOf(line) >= limit) continue
    limit = indentOf(line)
    if (opensBlock(line)) {
      // In a config, a block is text such as a script.
      if (isConfig) return undefined
      const below = text.split('\n').slice(index + 1)
      const end = below.findIndex((next) => isContent(next) && indentOf(next) <= limit)
      return { path, inList, word, config: end < 0 ? below : below.slice(0, end) }
    }
    path.unshift(key)
  }
  return isConfig ? { path, inList, word, config: text.split('\n') } : undefined
}

/** The names of the components that a config defines in one section. */
function defined(config: string[], section: string): string[] {
  const lines = config.filter(isContent)
  const top = indentOf(lines[0] ?? '')
  const start = lines.findIndex((line) => indentOf(line) === top && keyOf(line) === section)
  if (start < 0) return []
  const below = lines.slice(start + 1)
  const end = below.findIndex((line) => indentOf(line) <= top)
  const body = end < 0 ? below : below.slice(0, end)
  return body.filter((line) => indentOf(line) === indentOf(body[0] ?? '')).flatMap((line) => keyOf(line) ?? [])
}

const asKeys = (names: string[]) => [...new Set(names)].map((label): Suggestion => ({ label, apply: `${label}:` }))

function inService({ path, inList, config }: Place): Suggestion[] {
  const [, part, , role] = path
  if (!inList) {
    if (path.length === 1) return asKeys(['extensions', 'pipelines', 'telemetry'])
    return part === 'pipelines' ? asKeys({ 2: SIGNALS, 3: PIPELINE_KEYS }[path.length] ?? []) : []
  }
  const section = part === 'pipelines' ? role : part
  if (section === undefined) return []
  const connectors = section === 'receivers' || section === 'exporters' ? defined(config, 'connectors') : []
  return [...defined(config, section), ...connectors].map((label) => ({ label }))
}

/** What can be written at a place, given the components of the matching agents. */
export function suggestions(place: Place, components: Component[]): Suggestion[] {
  const [section, name, ...keys] = place.path
  if (section === 'service') return inService(place)
  if (place.inList) return []
  if (section === undefined) return asKeys([...SECTIONS, 'service'])
  const ofKind = components.filter(({ kind }) => `${kind}s` === section)
  if (name === undefined) {
    return ofKind.map(({ type, agents }) => ({ label: type, apply: `${type}:`, detail: plural(agents, 'agent') }))
  }
  const settings = ofKind.find(({ type }) => type === name.split('/')[0])?.settings ?? []
  return asKeys(
    settings
      .map((setting) => parsePath(setting).filter((segment) => typeof segment === 'string'))
      .filter((path) => keys.every((key, index) => path[index] === key))
      .flatMap((path) => path[keys.length] ?? []),
  )
}
