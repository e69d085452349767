import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { partsOf, withValue } from './parts'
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

  it('offers no part of a text that is not valid', () => {
    expect(partsOf(FAMILY).map(({ label }) => label)).toEqual(['Role agent', 'Role flow', 'Variables'])
    expect(partsOf(`${FAMILY}  roles: [`)).toEqual([])
  })
})
