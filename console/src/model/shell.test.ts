import { expect, test } from 'vitest'
import { shellQuote } from './shell'

test.each([
  ['ws://host:4320/v1/opamp', 'ws://host:4320/v1/opamp'],
  ['', "''"],
  ['$(id) x', "'$(id) x'"],
  ["it's", "'it'\\''s'"],
])('%j is one literal argument', (value, expected) => {
  expect(shellQuote(value)).toBe(expected)
})
