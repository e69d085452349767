import { isCollection, parse, parseDocument, stringify, visit } from 'yaml'

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const field = (value: unknown, key: string): unknown =>
  isRecord(value) && Object.hasOwn(value, key) ? value[key] : undefined

export const list = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

/** As in the server's reader, `proto/src/yaml.rs`. */
const REPLAYED_MAX = 100_000

/** An agent can report anything as its config, so invalid YAML is `undefined` and not an error. */
export function tryParse(text: string): unknown {
  try {
    return parse(text, { merge: true, uniqueKeys: false, logLevel: 'error', maxAliasCount: REPLAYED_MAX })
  } catch {
    return undefined
  }
}

/** The lines of a mapping or list in block style, with its scalars as they were written. `undefined` for anything else. */
export function blockLines(flow: string): string[] | undefined {
  const document = parseDocument(flow, { schema: 'failsafe' })
  if (document.errors.length > 0 || !isCollection(document.contents)) return undefined
  visit(document, {
    Collection(_, node) {
      node.flow = false
    },
  })
  return document.toString({ lineWidth: 0 }).trimEnd().split('\n')
}

/** Sorts keys and drops comments, so that a text diff shows only what differs in meaning. */
export function normalize(text: string): string {
  const value = tryParse(text)
  return isRecord(value) ? stringify(value, { sortMapEntries: true, lineWidth: 0 }) : text
}
