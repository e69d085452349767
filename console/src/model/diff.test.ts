import { expect, test } from 'vitest'
import { diffTexts, parseUnified } from './diff'
import { blockLines, normalize } from './yaml'

test('a removed line that starts with dashes is not a file header', () => {
  const kinds = parseUnified('--- a\n+++ b\n@@ -1 +1 @@\n--- x\n+y\n z\n').map(({ kind }) => kind)
  expect(kinds).toEqual(['header', 'header', 'header', 'removed', 'added', 'context'])
})

test('block style keeps every scalar as it was written', () => {
  expect(blockLines('{a: {id: 12345678901234567890, on: "true"}, b: [1.0, {}], c: null}')).toEqual([
    'a:',
    '  id: 12345678901234567890',
    '  on: "true"',
    'b:',
    '  - 1.0',
    '  - {}',
    'c: null',
  ])
  expect(['"text"', '{a: [cut off'].map(blockLines)).toEqual([undefined, undefined])
})

test('key order, style and comments are no difference', () => {
  expect(diffTexts(normalize('b: [1] # note\na: 2'), normalize('a: 2\nb:\n- 1'))).toEqual([])
  expect(
    diffTexts(normalize('a: 1'), normalize('a: 2'))
      .map(({ text }) => text)
      .slice(1),
  ).toEqual(['-a: 1', '+a: 2'])
})
