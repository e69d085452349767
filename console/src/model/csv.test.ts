import { expect, test } from 'vitest'
import { csvLine } from './csv'

test('quotes separators, quotes and line breaks', () => {
  expect(csvLine(['a,b', 'say "hi"', 'x\ny', ''])).toBe('"a,b","say ""hi""","x\ny",""\r\n')
})

test.each(['=1+1', '+1', '-1', '@SUM(A1)', '\tx', '\rx', '  =1', '＝1'])('a spreadsheet reads %j as text', (value) => {
  expect(csvLine([value])).toBe(`"'${value}"\r\n`)
})

test('a number stays a number', () => {
  expect(csvLine([-0.5, 2n ** 63n, '-0.5'])).toBe(`-0.5,9223372036854775808,"'-0.5"\r\n`)
})
