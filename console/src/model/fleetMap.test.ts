import { expect, test } from 'vitest'
import { cellCounts } from './fleetMap'

test('a small group has one cell for each agent', () => {
  expect(cellCounts([1, 20, 0], 120)).toEqual([1, 20, 0])
})

test('one failure in a million keeps a cell', () => {
  expect(cellCounts([1, 999_999, 0], 120)).toEqual([1, 119, 0])
})
