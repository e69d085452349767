import { Document, isMap, isNode, isScalar, isSeq, parseAllDocuments, Scalar, visit, type Node } from 'yaml'

type Path = (string | number)[]

/** A piece of a manifest that has an editor of its own. */
export type Part = { label: string; path: Path } & (
  | { kind: 'config'; text: string }
  | { kind: 'variables'; by: string; rows: Map<string, Map<string, string>> }
  | { kind: 'sensitive'; settings: Record<string, unknown> }
)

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
  const roles = at('spec', 'roles')
  for (const index of isSeq(roles) ? roles.items.keys() : []) {
    const path = ['spec', 'roles', index, 'config']
    const config = at(...path)
    const label = `Role ${asWritten(at('spec', 'roles', index, 'name')) ?? index + 1}`
    if (isScalar(config) && typeof config.value === 'string' && !config.anchor) {
      parts.push({ kind: 'config', label, path, text: config.value })
    }
  }
  const path = ['spec', 'variables', 'values']
  const rows = mapOf(at(...path), (row) => (isNode(row) && row.anchor ? undefined : mapOf(row, asWritten)))
  const by = asWritten(at('spec', 'variables', 'by'))
  if (rows && by) parts.push({ kind: 'variables', label: 'Variables', path, by, rows })
  const sensitive = at('spec', 'sensitive')
  if (isMap(sensitive)) {
    const settings = sensitive.toJSON() as Record<string, unknown>
    parts.push({ kind: 'sensitive', label: 'Sensitive data', path: ['spec', 'sensitive'], settings })
  }
  return parts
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

/** Replaces the value of one key, and leaves the rest of the text as it was written. */
export function withValue(text: string, path: Path, value: unknown): string {
  const parent = subject(text)?.getIn(path.slice(0, -1), true)
  const key = String(path.at(-1))
  const pair = isMap(parent) ? parent.items.find((it) => asWritten(it.key) === key) : undefined
  const [start, end] = [(pair?.key as Node | undefined)?.range?.[0], (pair?.value as Node | undefined)?.range?.[1]]
  if (!isMap(parent) || start === undefined || end === undefined) return text
  const indent = ' '.repeat(start - text.lastIndexOf('\n', start) - 1)
  const replacement = render(key, value, parent.flow === true).replace(/\n(?=.)/g, `\n${indent}`)
  return text.slice(0, start) + replacement + text.slice(text.slice(0, end).trimEnd().length)
}
