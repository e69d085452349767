import { expect, test } from 'vitest'
import { diffTexts, parseUnified } from './diff'
import { normalize } from './yaml'

test('a removed line that starts with dashes is not a file header', () => {
  const kinds = parseUnified('--- a\n+++ b\n@@ -1 +1 @@\n--- x\n+y\n z\n').map(({ kind }) => kind)
  expect(kinds).toEqual(['header', 'header', 'header', 'removed', 'added', 'context'])
})

test('key order, style and comments are no difference', () => {
  expect(diffTexts(normalize('b: [1] # note\na: 2'), normalize('a: 2\nb:\n- 1'))).toEqual([])
  expect(
    diffTexts(normalize('a: 1'), normalize('a: 2'))
      .map(({ text }) => text)
      .slice(1),
  ).toEqual(['-a: 1', '+a: 2'])
})
