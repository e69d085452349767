import { expect, test } from 'vitest'
import { paths } from '../paths'
import { isEarlier } from './overlay'

test('links and labels tell an overlay from a family', () => {
  expect(paths.family('overlay/mask', { revision: 2n })).toBe('/overlays/mask?version=2')
  expect(paths.editFamily('overlay/mask')).toBe('/overlays/mask/edit')
  expect(paths.family('overlay', { revision: 2n })).toBe('/families/overlay?revision=2')
  expect(paths.family('overlay', { revision: 2n })).toBe('/families/overlay?revision=2')
})

test("a team's revision is no rollback because an overlay was composed after it", () => {
  const revisions = [0n, 0n, 0n, 2n].map((original, index) => ({ number: BigInt(index + 1), original }))
  expect([1n, 2n, 3n].map((number) => isEarlier(revisions, number, 4n))).toEqual([true, false, false])
  expect(isEarlier(revisions, 4n, 3n)).toBe(true)
})
