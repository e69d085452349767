import { expect, test } from 'vitest'
import { addTerm, completionAt, narrow, term } from './selector'

test.each([
  ['prod', 'k = prod'],
  ['', '!k'],
  ['web-*', 'k = "web-*"'],
  ['a", b = \\', 'k = "a\\", b = \\\\"'],
])('the value %j becomes the term %s', (value, expected) => {
  expect(term('k', value)).toBe(expected)
})

test.each([
  ['', 'b = 2'],
  ['*', 'b = 2'],
  ['a = 1', 'a = 1, b = 2'],
  ['{a="1"}', 'a="1", b = 2'],
  ['a = 1, b = 2', 'a = 1, b = 2'],
])('adding a term to %j', (selector, expected) => {
  expect(addTerm(selector, 'b = 2')).toBe(expected)
})

test('a group narrows the filter that matches its key', () => {
  expect(narrow({ text: 'x' }, 'version', '0.1')).toEqual({ text: 'x', selector: 'service.version = 0.1' })
  expect(narrow({}, 'link', 'lost')).toEqual({ state: 'lost' })
  expect(narrow({}, 'family', '')).toEqual({ state: 'unowned' })
})

test('a key that contains selector syntax is never put into a selector', () => {
  expect(narrow({}, 'a, b', 'c')).toBeUndefined()
})

test.each([
  ['', { kind: 'key', prefix: '', from: 0 }],
  ['a = 1, !label:ho', { kind: 'key', prefix: 'ho', from: 14 }],
  ['env != pr', { kind: 'value', key: 'env', prefix: 'pr', from: 7 }],
  ['env in (a, st', { kind: 'value', key: 'env', prefix: 'st', from: 11 }],
  ['env in (a, b)', undefined],
  ['a = "x, y', undefined],
])('completion at the end of %j', (text, expected) => {
  expect(completionAt(text)).toEqual(expected)
})
