import { expect, test } from 'vitest'
import { replaceSearch, withSearch } from './search'
import { selectorKeys } from './selector'

test('a search becomes one message, and is left out if it is empty', () => {
  expect(withSearch({ state: 'lost', has: '' })).toEqual({ state: 'lost', config: undefined })
  expect(withSearch({ has: 'receiver:otlp, exporter:debug ', pipeline: 'logs', unknown: 'yes' })).toEqual({
    config: { has: ['receiver:otlp', 'exporter:debug'], lacks: [], pipeline: 'logs', sendsTo: [], unknown: true },
  })
})

test('a new search keeps the other filters and none of the old terms', () => {
  const replaced = replaceSearch({ family: 'web', has: 'exporter:debug' }, { pipeline: 'logs' })
  expect(replaced).toEqual({ family: 'web', pipeline: 'logs' })
})

test("a selector's keys exclude values and version bounds", () => {
  expect(selectorKeys('{!a, label:b in (c, d), e = "f, g", service.version >= 1, < 2}')).toEqual([
    'a',
    'b',
    'e',
    'service.version',
  ])
  expect(selectorKeys('*')).toEqual([])
})
