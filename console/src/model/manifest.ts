import { isMap, isNode, isScalar, isSeq, parseAllDocuments, parseDocument, Scalar } from 'yaml'

type Segment = string | number

export interface Problem {
  severity: 'error' | 'warning'
  message: string
  /** From 1; `undefined` if the problem has no place in the text. */
  line?: number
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

/** A manifest as it is being edited, which may be invalid. */
export function readManifest(text: string) {
  const documents = parseAllDocuments(text)
  const families = documents
    .filter(({ contents }) => textAt(contents, ['kind']) === 'Family')
    .map(({ contents }) => {
      const roles = descend(contents, ['spec', 'roles']).node
      return {
        name: textAt(contents, ['metadata', 'name']),
        roles: (isSeq(roles) ? roles.items : []).map((node) => ({
          node,
          name: textAt(node, ['name']),
          selector: textAt(node, ['selector']),
        })),
      }
    })

  const names = (kind: string) =>
    documents
      .filter(({ contents }) => textAt(contents, ['kind']) === kind)
      .map(({ contents }) => textAt(contents, ['metadata', 'name']))

  return {
    families,
    plans: names('Plan'),
    overlays: names('Overlay'),
    policies: names('Policy'),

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

    /** The line of a key in a role's collector config, which is YAML inside a YAML string. */
    configLine(family: string, role: string, path: string): number | undefined {
      const node = families.find(({ name }) => name === family)?.roles.find(({ name }) => name === role)?.node
      if (!node) return undefined
      const config = descend(node, ['config'])
      const files = isMap(config.node) ? config.node.items.map(({ value }) => value) : [config.node]
      let best = { depth: 0, line: lineAt(text, config.offset) }
      for (const file of files) {
        // Only a literal block keeps its line breaks.
        if (!isScalar(file) || file.type !== Scalar.BLOCK_LITERAL || typeof file.value !== 'string') continue
        const { depth, offset } = descend(parseDocument(file.value).contents, parsePath(path))
        if (depth > best.depth) best = { depth, line: lineAt(text, file.range?.[0] ?? 0) + lineAt(file.value, offset) }
      }
      return best.line
    },
  }
}

export type Manifest = ReturnType<typeof readManifest>
