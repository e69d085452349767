import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { DEFAULT_ROW, lineWithin, partsOf, withValue } from './parts'
import { toSheet, toValues } from './values'

const FAMILY = `kind: Family
metadata: {name: logs}   # kept as written
spec:
  variables:
    by: k8s.cluster.name
    values:
      eu: {tenant: 007, limit: 400}
  roles:
    - name: agent
      config: |
        receivers: {}

      selector: role = agent
    - {name: flow, config: "a: 1", selector: x}
`

describe('editing a part', () => {
  it.each(['a: 1\n\nb: "#"\n', '  indented: 1\n', 'no final line break', '', 'a: |\n  b\n'])(
    'gives a role exactly %j',
    (config) => {
      for (const index of [0, 1]) {
        const edited = withValue(FAMILY, ['spec', 'roles', index, 'config'], config)
        const expected = parse(FAMILY) as { spec: { roles: object[] } }
        Object.assign(expected.spec.roles[index] ?? {}, { config })
        expect(parse(edited)).toEqual(expected)
        expect(edited).toContain('{name: logs}   # kept as written')
      }
    },
  )

  it('keeps values as they were written', () => {
    const part = partsOf(FAMILY).find((it) => it.kind === 'variables')
    if (!part) throw new Error('no variables')
    const edited = withValue(FAMILY, part.path, toValues(toSheet(part.rows)))
    expect(edited).toContain('    values:\n      eu: {tenant: "007", limit: "400"}\n  roles:')
  })

  it.each([FAMILY, 'kind: Family\nspec: {variables: {by: site, values: {}}}\n'])(
    'adds and removes a default row',
    (text) => {
      const added = withValue(text, DEFAULT_ROW, new Map([['limit', '1']]))
      expect(parse(added)).toMatchObject({ spec: { variables: { default: { limit: '1' } } } })
      expect(withValue(added, DEFAULT_ROW, undefined)).toBe(text)
    },
  )

  it.each(['{by: site, default: {a: 1}}', '\n    by: site\n    default:\n      a: 1'])(
    'removes the last key of %j',
    (map) => {
      const text = `kind: Family\nspec:\n  variables: ${map}\n  roles: []\n`
      expect(parse(withValue(text, DEFAULT_ROW, undefined))).toEqual({
        kind: 'Family',
        spec: { variables: { by: 'site' }, roles: [] },
      })
    },
  )

  it("counts lines from the start of a role's config", () => {
    const lines = (role: number) => [10, 11, 13, 14].map(lineWithin(FAMILY, ['spec', 'roles', role, 'config']))
    expect(lines(0)).toEqual([undefined, 1, undefined, undefined])
    expect(lines(1).filter(Boolean)).toEqual([])
  })

  it('offers no part of a text that is not valid', () => {
    expect(partsOf(FAMILY).map(({ label }) => label)).toEqual(['Role agent', 'Role flow', 'Variables'])
    expect(partsOf(`${FAMILY}  roles: [`)).toEqual([])
  })
})
