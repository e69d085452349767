import { describe, expect, it } from 'vitest'
import { csvLine } from './csv'
import { decodeSheet, parseSheet } from './values'

describe('parseSheet', () => {
  const read = (text: string) => parseSheet(text, 'k8s.cluster.name', ['endpoint'])

  it.each([
    'id,cluster,Endpoint\n1,eu,"a,b"\n2,us,\n',
    '\uFEFFsep=;\r\nid;Cluster Name;endpoint\r\n1;eu;a,b\r\n2;us;\r\n;;\r\n',
    'id\tk8s.cluster.name\tendpoint\n1\teu\ta,b\n2\tus\t',
    'Cluster,,\n,,\nid,cluster,endpoint\n1,eu,"a,b"\n2,us,\n',
    '# Exported: today; by me, from, there\n# Source: CMDB\nid,cluster,endpoint\n1,eu,"a,b"\n# America\n2,us,\n',
    '# a;b\n"id","cluster","endpoint"\n"1","eu","a,b"\n"2","us",""\n',
    'Details,,Values\nid,cluster,endpoint\n1,eu,"a,b"\n2,us,\n',
    '```csv\nid,cluster,endpoint\n1,eu,"a,b"\n2,us,\n```\n',
    'id,cluster,endpoint,\r1,eu,"a,b",\r2,us,,\r',
    'id, cluster, endpoint\n1, eu, "a,b" \n   \n2, us, \n',
  ])('finds the keys in %j', (text) => {
    expect(read(text)).toEqual({
      names: ['id', 'endpoint'],
      rows: [
        { key: 'eu', cells: ['1', 'a,b'] },
        { key: 'us', cells: ['2', undefined] },
      ],
    })
  })

  it.each([
    ['region,endpoint\neu,a', 'must be k8s.cluster.name'],
    ['cluster,endpoint\neu,a\neu,b', 'Two rows have the key eu'],
    ['cluster,endpoint\neu,a,b', 'Row 1 has 3 cells'],
    ['cluster,endpoint\neu,1.23457E+11', 'has rounded'],
    ['region,endpoint\ncluster,a\neu,b', 'must be k8s.cluster.name'],
    ['', 'must have the headers'],
    ['cluster,endpoint\n', 'no rows'],
    ['cluster,endpoint\n,ms\neu,a', 'Row 1 has no key'],
    ['cluster,endpoint,\neu,a,b', 'A column has no header'],
    ['cluster,endpoint\neu,#DIV/0!', 'Row 1 has the formula error #DIV/0!'],
    ['cluster,endpoint\n\x1b[32meu\x1b[0m,a', 'invisible character'],
    ['cluster,endpoint\neu\0,a', 'invisible character'],
    ['cluster,endpoint\n"eu\nus",a', 'invisible character'],
    ['cluster,endpoint\neu,"a\nus,b', 'The quote in "a is not closed'],
    ['cluster,endpoint\n#eu,a', 'could be a comment'],
    ['cluster,endpoint,limit\neu,a,1\nTotal,,1', 'Row 2 looks like a row of totals'],
  ])('refuses %j', (text, reason) => {
    expect(() => read(text)).toThrow(reason)
  })

  it.each(['-1', '=a', "'a", '0,5', '007', '1.5E+00', '8,000', 'TRUE', 'a "b",\n"c"', '#fff'])(
    'reads a download of %j back',
    (value) => {
      expect(read(csvLine(['cluster', 'endpoint']) + csvLine(['eu', value])).rows).toEqual([
        { key: 'eu', cells: [value] },
      ])
    },
  )
})

it('decodes UTF-8, UTF-16 and Windows-1252, but not a mixture', () => {
  for (const bytes of [[0xc3, 0xbc], [0xff, 0xfe, 0xfc, 0], [0xfe, 0xff, 0, 0xfc], [0xfc]]) {
    expect(decodeSheet(new Uint8Array(bytes))).toBe('ü')
  }
  expect(() => decodeSheet(new Uint8Array([0xc3, 0xbc, 0xfc]))).toThrow('not UTF-8')
})
