import { Document, isMap, isNode, isScalar, isSeq, parseAllDocuments, Scalar, visit, type Node } from 'yaml'

type Path = (string | number)[]

/** A piece of a manifest that has an editor of its own. */
export type Part = { label: string; path: Path } &
  // `role` is the position of the role that has this config or add-on.
  (
    | { kind: 'config'; text: string; role: number; selector: string }
    // `defaults` is empty without a default row, and unset if a table cannot show that row.
    | { kind: 'variables'; by: string; rows: Map<string, Map<string, string>>; defaults?: Map<string, string> }
    | { kind: 'sensitive'; settings: Record<string, unknown> }
  )

export const VARIABLES = ['spec', 'variables']
export const DEFAULT_ROW = [...VARIABLES, 'default']

/** Values are kept as they were written, so `007` stays `007`. */
const asWritten = (node: unknown) => (isScalar(node) ? (node.source ?? '') : undefined)

function mapOf<T>(node: unknown, convert: (value: unknown) => T | undefined): Map<string, T> | undefined {
  if (!isMap(node)) return undefined
  const result = new Map<string, T>()
  for (const pair of node.items) {
    const [key, value] = [asWritten(pair.key), convert(pair.value)]
    if (key === undefined || value === undefined) return undefined
    result.set(key, value)
  }
  return result
}

/** The first family or overlay, if the whole text is valid YAML. */
function subject(text: string) {
  const documents = parseAllDocuments(text)
  if (documents.some(({ errors }) => errors.length > 0)) return undefined
  return documents.find((it) => ['Family', 'Overlay'].includes(asWritten(it.get('kind', true)) ?? ''))
}

/** What uses an anchor, an alias or a file is left to the manifest's own editor. */
export function partsOf(text: string): Part[] {
  const document = subject(text)
  const at = (...path: Path): unknown => document?.getIn(path, true)
  const parts: Part[] = []
  const positions = (...path: Path) => {
    const node = at(...path)
    return isSeq(node) ? [...node.items.keys()] : []
  }

  for (const role of positions('spec', 'roles')) {
    const ofRole = ['spec', 'roles', role]
    const name = asWritten(at(...ofRole, 'name')) ?? role + 1
    const selector = asWritten(at(...ofRole, 'selector')) ?? ''

    const owners = [{ label: `Role ${name}`, owner: ofRole }]
    for (const addon of positions(...ofRole, 'addons')) {
      const owner = [...ofRole, 'addons', addon]
      owners.push({ label: `Add-on ${name}/${asWritten(at(...owner, 'name')) ?? addon + 1}`, owner })
    }

    for (const { label, owner } of owners) {
      const config = at(...owner, 'config')
      if (isScalar(config) && typeof config.value === 'string' && !config.anchor) {
        parts.push({ kind: 'config', label, path: [...owner, 'config'], text: config.value, role, selector })
      }
    }
  }

  const path = ['spec', 'variables', 'values']
  const cellsOf = (row: unknown) => (isNode(row) && row.anchor ? undefined : mapOf(row, asWritten))
  const rows = mapOf(at(...path), cellsOf)
  const defaultRow = at(...DEFAULT_ROW)
  const defaults = defaultRow === undefined ? new Map<string, string>() : cellsOf(defaultRow)
  const by = asWritten(at('spec', 'variables', 'by'))
  if (rows && by) parts.push({ kind: 'variables', label: 'Variables', path, by, rows, defaults })
  const sensitive = at('spec', 'sensitive')
  if (isMap(sensitive)) {
    const settings = sensitive.toJSON() as Record<string, unknown>
    parts.push({ kind: 'sensitive', label: 'Sensitive data', path: ['spec', 'sensitive'], settings })
  }
  return parts
}

export function canAddVariables(text: string): boolean {
  const document = subject(text)
  return isSeq(document?.getIn(['spec', 'roles'], true)) && !document.hasIn(VARIABLES)
}

/** Converts a line of the manifest to one of the config at `path`, or to `undefined` if it is not in that config. */
export function lineWithin(text: string, path: Path): (line: number) => number | undefined {
  const config = subject(text)?.getIn(path, true)
  // Only a literal block keeps its line breaks.
  if (!isScalar(config) || config.type !== Scalar.BLOCK_LITERAL) return () => undefined
  const header = text.slice(0, config.range?.[0]).split('\n').length
  const length = String(config.value).trimEnd().split('\n').length
  return (line) => (line > header && line <= header + length ? line - header : undefined)
}

function render(key: string, value: unknown, inFlow: boolean): string {
  const document = new Document(new Map([[key, value]]))
  visit(document, {
    // One line for each row, pattern or list.
    Collection(_, node, ancestors) {
      node.flow = inFlow || ancestors.length > 4
    },
    Scalar(role, node) {
      const isText = role === 'value' && typeof node.value === 'string' && node.value.includes('\n')
      if (isText) node.type = inFlow ? Scalar.QUOTE_DOUBLE : Scalar.BLOCK_LITERAL
    },
  })
  const text = document.toString({ lineWidth: 0, flowCollectionPadding: false, doubleQuotedAsJSON: true }).trimEnd()
  return inFlow ? text.slice(1, -1) : text
}

/** Sets the value of one key, or removes the key for `undefined`. Leaves the rest of the text as it was written. */
export function withValue(text: string, path: Path, value: unknown): string {
  const parent = subject(text)?.getIn(path.slice(0, -1), true)
  if (!isMap(parent)) return text
  const key = String(path.at(-1))
  const spans = parent.items.map((pair) => ({
    start: (pair.key as Node | null)?.range?.[0],
    end: text.slice(0, ((pair.value ?? pair.key) as Node | null)?.range?.[1]).trimEnd().length,
  }))
  const index = parent.items.findIndex((it) => asWritten(it.key) === key)
  // A new key goes before the last one, whose indentation it takes.
  const { start, end } = spans.at(index) ?? {}
  if (start === undefined) return text
  if (value === undefined) {
    if (index < 0) return text
    const next = spans[index + 1]?.start
    return next
      ? text.slice(0, start) + text.slice(next)
      : text.slice(0, spans[index - 1]?.end ?? start) + text.slice(end)
  }
  const indent = ' '.repeat(start - text.lastIndexOf('\n', start) - 1)
  const replacement = render(key, value, parent.flow === true).replace(/\n(?=.)/g, `\n${indent}`)
  const rest = index < 0 ? (parent.flow ? ', ' : `\n${indent}`) + text.slice(start) : text.slice(end)
  return text.slice(0, start) + replacement + rest
}
