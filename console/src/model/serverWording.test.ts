import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { NOTES } from './findings'
import { REMEDIES } from './remedies'

const source = (...files: string[]) =>
  files.map((file) => readFileSync(new URL(`../../../crates/${file}.rs`, import.meta.url), 'utf8')).join('\n')

test.each(NOTES)('the server has a note that starts with %s', (start) => {
  expect(source('control/src/revisions/leak_tests', 'control/src/preview/overlay/fit')).toContain(`"${start}`)
})

const errors = source(
  'api/src/recipes',
  'api/src/recipes/base',
  'api/src/recipes/targets',
  'control/src/documents/refusals',
  'fleet/src/membership',
  ...['edit', 'insert', 'question', 'route'].map((name) => `formats/src/recipe/${name}`),
)

/** The server formats a list of choices first, and then joins it into the message. */
const CHOICES = /"(`--\w+ \{\w*\}`)[^]*?: (\w+) \{\}",[^"]*\.join\("([^"]+)"\)/g
const joined = [...errors.matchAll(CHOICES)].map(([, choice, verb, or]) => [verb, ' ', choice, or, choice].join(''))

test('the server lists choices as the remedies expect', () => {
  expect(joined).toHaveLength(3)
  for (const list of joined) expect(list).toMatch(/^pass `--(family|backend) \S+ or `/)
})

test.each(REMEDIES)('the server has an error that matches %s', (remedy) => {
  expect([errors, ...joined].join('\n').search(remedy)).not.toBe(-1)
})
