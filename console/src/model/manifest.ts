import { isMap, isNode, isScalar, isSeq, parseAllDocuments, parseDocument, Scalar } from 'yaml'
import type { Finding, ManifestProblem } from '../gen/muster/v1/families_pb'

type Segment = string | number
type Located = Pick<Finding, 'role' | 'path' | 'line' | 'file'>

export interface Problem {
  severity: 'error' | 'warning'
  /** A warning that leaves its author nothing to fix. */
  isNote?: boolean
  message: string
  /** From 1; `undefined` if the problem has no place in the text. */
  line?: number
  /** The variable that some rows lack, if that is the problem. */
  missing?: string
}

/** Splits a path such as `exporters."otlp/a.b".headers[0]`. */
export function parsePath(path: string): Segment[] {
  return Array.from(path.matchAll(/\[(\d+)\]|"((?:\\.|[^"\\])*)"|([^.["]+)/g), ([, index, quoted, plain]) =>
    index === undefined ? (quoted?.replace(/\\(.)/g, '$1') ?? plain ?? '') : Number(index),
  )
}

const lineAt = (text: string, offset: number) => text.slice(0, offset).split('\n').length

/** Follows a path as far as it exists, so that a missing key is reported at its parent. */
function descend(root: unknown, path: Segment[]) {
  let node = root
  let offset = isNode(root) ? (root.range?.[0] ?? 0) : 0
  let depth = 0
  for (const segment of path) {
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && key.source === segment) : undefined
    const next: unknown = isSeq(node) && typeof segment === 'number' ? node.items[segment] : pair?.value
    const marker = pair ? pair.key : next
    if (!isNode(marker)) break
    offset = marker.range?.[0] ?? offset
    node = next
    depth++
  }
  return { node: depth === path.length ? node : undefined, offset, depth }
}

function textAt(root: unknown, path: Segment[]): string {
  const { node } = descend(root, path)
  return isScalar(node) ? (node.source ?? '') : ''
}

const KINDS = ['Family', 'Overlay', 'Plan', 'Policy', 'Budget']

/** The texts of a `config` or `baseline`, which is one text or a map of named ones. */
function filesOf(node: unknown) {
  const files = isMap(node)
    ? node.items.map(({ key, value }) => ({ name: isScalar(key) ? key.source : undefined, value }))
    : [{ name: undefined, value: node }]
  return files.flatMap(({ name, value }) =>
    isScalar(value) && typeof value.value === 'string' ? [{ name, node: value, body: value.value }] : [],
  )
}

function itemsAt(root: unknown, path: Segment[]): unknown[] {
  const { node } = descend(root, path)
  return isSeq(node) ? node.items : []
}

const configsOf = (owner: unknown) => filesOf(descend(owner, ['config']).node).map(({ body }) => body)

function rolesOf(contents: unknown) {
  return itemsAt(contents, ['spec', 'roles']).map((node) => ({
    node,
    name: textAt(node, ['name']),
    selector: textAt(node, ['selector']),
    configs: configsOf(node),
    addons: itemsAt(node, ['addons']).map((addon) => ({
      name: textAt(addon, ['name']),
      follows: descend(addon, ['follows']).node !== undefined,
      configs: configsOf(addon),
    })),
  }))
}

/** A manifest as it is being edited, which may be invalid. */
export function readManifest(text: string) {
  const documents = parseAllDocuments(text)
  const objects = documents
    .filter(({ contents }) => KINDS.includes(textAt(contents, ['kind'])))
    .map(({ contents }) => ({
      contents,
      kind: textAt(contents, ['kind']).toLowerCase(),
      name: textAt(contents, ['metadata', 'name']),
    }))
  const families = objects
    .filter(({ kind }) => kind === 'family')
    .map(({ name, contents }) => {
      const rows = descend(contents, ['spec', 'variables', 'values']).node
      return {
        name,
        precedence: Number(textAt(contents, ['spec', 'precedence'])),
        roles: rolesOf(contents),
        /** The text of its document. */
        yaml: contents ? text.slice(contents.range[0], contents.range[2]) : '',
        /** The keys of the rows of its variables. */
        rows: isMap(rows) ? rows.items.flatMap(({ key }) => (isScalar(key) ? (key.source ?? []) : [])) : [],
      }
    })

  /** The line of a finding in the config of `owner`, which is YAML inside a YAML string. */
  function configLine(owner: unknown, { path, line, file: named }: Located): number {
    const isBaseline = line > 0 && path === 'baseline'
    const config = descend(owner, [isBaseline ? 'baseline' : 'config'])
    // Only a literal block keeps its line breaks.
    const files = filesOf(config.node).filter(({ node }) => node.type === Scalar.BLOCK_LITERAL)
    const header = ({ node }: (typeof files)[number]) => lineAt(text, node.range?.[0] ?? 0)
    let best = { depth: 0, line: lineAt(text, config.offset) }
    if (line > 0) {
      const file = files.find(({ name }) => name === undefined || name === named)
      return file ? header(file) + Math.min(line, file.body.trimEnd().split('\n').length) : best.line
    }
    for (const file of files) {
      const { depth, offset } = descend(parseDocument(file.body).contents, parsePath(path))
      if (depth > best.depth) best = { depth, line: header(file) + lineAt(file.body, offset) }
    }
    return best.line
  }

  return {
    objects,
    families,

    syntaxErrors: documents.flatMap(({ errors }) =>
      errors.map((error): Problem => ({
        severity: 'error',
        message: error.message.replace(/ at line \d+, column \d+:.*/s, ''),
        line: lineAt(text, error.pos[0]),
      })),
    ),

    /** The line of a manifest field. Documents count from 1. */
    fieldLine(document: number, path: string): number | undefined {
      const contents = documents[document - 1]?.contents
      return contents ? lineAt(text, descend(contents, parsePath(path)).offset) : undefined
    },

    /** If rows lack a variable: its name, and the line of the first such row. */
    missingValue({
      document,
      variable: missing,
      row: key,
    }: Pick<ManifestProblem, 'document' | 'variable' | 'row'>): Pick<Problem, 'line' | 'missing'> | undefined {
      const row = key ? ['values', key] : ['default']
      const { node, offset } = descend(documents[document - 1]?.contents, ['spec', 'variables', ...row])
      return missing && node ? { missing, line: lineAt(text, offset) } : undefined
    },

    /** The line of a finding about the object with this kind and name. */
    findingLine(kind: string, name: string, finding: Located): number | undefined {
      const contents = objects.find((object) => object.kind === kind.toLowerCase() && object.name === name)?.contents
      if (!contents) return undefined
      if (/^spec\./.test(finding.path)) return lineAt(text, descend(contents, parsePath(finding.path)).offset)
      if (kind === 'Overlay') return finding.path ? configLine(descend(contents, ['spec']).node, finding) : undefined
      const role = rolesOf(contents).find((candidate) => candidate.name === finding.role)
      return role && configLine(role.node, finding)
    },

    /** The role whose text holds this offset, or comes last before it. */
    roleAt: (offset: number) =>
      families.flatMap(({ roles }) => roles).findLast(({ node }) => isNode(node) && (node.range?.[0] ?? 0) <= offset),
  }
}

export type Manifest = ReturnType<typeof readManifest>
