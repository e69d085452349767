import { expect, test } from 'vitest'
import { lookup, parseLabels } from './labels'

test('a value may contain the separator', () => {
  expect(parseLabels(' a = 1 \n\nurl=x?y=z')).toEqual({ a: '1', url: 'x?y=z' })
})

test.each(['a', '=b'])('%j is not a label', (text) => {
  expect(() => parseLabels(text)).toThrow('key=value')
})

test('inherited properties are not labels', () => {
  expect(lookup({}, 'constructor')).toBeUndefined()
})
