import { expect, test } from 'vitest'
import { byCategory } from './recipes'

test('groups keep the order of their recipes, lose none, and end with the debug log', () => {
  const categories = {
    debug: 'debug',
    json: 'transform',
    drop: 'filter',
    nginx: 'logs',
    spans: 'traces',
    journald: 'logs',
  }
  const groups = byCategory(Object.entries(categories).map(([id, category]) => ({ id, category })))

  expect(groups.map(({ title, recipes }) => [title, ...recipes.map(({ id }) => id)])).toEqual([
    ['Collect logs', 'nginx', 'journald'],
    ['Filter', 'drop'],
    ['Parse and transform', 'json'],
    ['Other', 'spans'],
    ['Debug', 'debug'],
  ])
})
