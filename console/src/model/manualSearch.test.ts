import { expect, test } from 'vitest'
import { loadManualSearch, sectionsOf } from './manualSearch'

test('a comment in a code block is no heading, and equal headings get different anchors', () => {
  const sections = sectionsOf('a/b', '# Title\n## Use `x`\n```sh\n# comment\n```\n## Use `x`\n')
  expect(sections.map(({ id }) => id)).toEqual(['/manual/a/b', '/manual/a/b#use-x', '/manual/a/b#use-x-1'])
})

test("a newcomer's questions find their page among the first three results", async () => {
  const search = await loadManualSearch()
  for (const [question, page] of Object.entries({
    okta: 'operate/sso',
    'rotate a token': 'operate/security',
    'slack alerts': 'reference/notifications',
    'collector cannot connect': 'operate/connection-problems',
    'connection refused': 'operate/connection-problems',
    x509: 'operate/connection-problems',
    '401': 'operate/connection-problems',
    'private CA': 'operate/',
    'remove a recipe': /daily-jobs|recipes/,
    'custom pattern': /masking|sensitive-data/,
  })) {
    const found = search(question).slice(0, 3)
    expect.soft(found.map(({ id }) => id).join(' '), question).toMatch(page)
  }
})
