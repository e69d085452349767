import { expect, test } from 'vitest'
import { parsePath, readManifest } from './manifest'

const manifest = readManifest(`kind: Plan
---
kind: Family
metadata: {name: logs}
spec:
  roles:
    - name: agent
      selector: role = agent
      config: |

        exporters:
          otlp/a.b:
            endpoint: x
    - name: split
      config:
        one: |
          receivers: {}
        two: |
          service:
            pipelines: {}
    - name: quoted
      config: "a: 1\\nb: 2"
`)

const lineOf = (role: string, path: string, line = 0, file = '') =>
  manifest.findingLine('Family', 'logs', { role, path, line, file })

test('a path has plain keys, quoted keys and indexes', () => {
  expect(parsePath('exporters."otlp/a.b".headers[0]')).toEqual(['exporters', 'otlp/a.b', 'headers', 0])
})

test('lists the roles of each family', () => {
  expect(manifest.families).toMatchObject([
    { name: 'logs', roles: [{ name: 'agent', selector: 'role = agent' }, { selector: '' }, {}] },
  ])
})

test('finds a field, or the parent of a missing one', () => {
  expect(manifest.fieldLine(2, 'spec.roles[0].selector')).toBe(8)
  expect(manifest.fieldLine(2, 'spec.precedence')).toBe(5)
  expect(manifest.fieldLine(3, 'spec')).toBeUndefined()
})

test('finds a key inside a config', () => {
  expect(lineOf('agent', 'exporters."otlp/a.b".endpoint')).toBe(13)
  expect(lineOf('split', 'service.pipelines.logs')).toBe(20)
})

test('finds a syntax error in the config that it names', () => {
  expect(lineOf('agent', 'config', 3)).toBe(12)
  expect(lineOf('split', 'config', 2, 'two')).toBe(20)
  expect(lineOf('split', 'config', 9, 'one')).toBe(17)
})

test('falls back to the config key when the text has no such line', () => {
  expect(lineOf('agent', '(root)')).toBe(9)
  expect(lineOf('quoted', 'b')).toBe(22)
})

test('reports a syntax error at its line', () => {
  expect(readManifest('a: 1\na: 2\n').syntaxErrors).toEqual([
    { severity: 'error', message: 'Map keys must be unique', line: 2 },
  ])
})

test('finds the row that lacks a value', () => {
  const family = readManifest('spec:\n  variables:\n    values:\n      eu: {a: 1}\n      us: {}\n    default: {}\n')
  const find = (row: string, variable = 'a') => family.missingValue({ document: 1, variable, row })
  expect(find('us')).toEqual({ missing: 'a', line: 5 })
  expect(find('')).toEqual({ missing: 'a', line: 6 })
  expect(find('', '')).toBeUndefined()
})
