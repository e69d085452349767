import { expect, test } from 'vitest'
import { findConflicts, mergeTexts, resolution } from './merge'

const BASE = 'onStop: hold\nwaves:\n- size: 1\n  soak: 1m\n'

test('edits of different lines merge, and so do equal edits', () => {
  const [mine, theirs] = [BASE.replace('1m', '5m'), BASE.replace('hold', 'roll back all')]
  expect(mergeTexts(mine, BASE, theirs, 'r2')).toBe(theirs.replace('1m', '5m'))
  expect(mergeTexts(mine, BASE, mine, 'r2')).toBe(mine)
})

test('edits of one line conflict in place', () => {
  const merged = mergeTexts(BASE.replace('1m', '5m'), BASE, BASE.replace('1m', '9m'), 'r2')
  const conflict = { start: 4, middle: 6, end: 8 }
  expect(findConflicts(merged)).toEqual([conflict])
  expect(resolution(merged, conflict, 'mine')).toEqual(['  soak: 5m'])
  expect(resolution(merged, conflict, 'theirs')).toEqual(['  soak: 9m'])
  expect(resolution(merged, conflict, 'both')).toEqual(['  soak: 5m', '  soak: 9m'])
})

test('a line that one side removes and the other edits is a conflict', () => {
  const merged = mergeTexts(BASE.replace('  soak: 1m\n', ''), BASE, BASE.replace('1m', '9m'), 'r2')
  expect(findConflicts(merged).map((conflict) => resolution(merged, conflict, 'mine'))).toEqual([[]])
})
