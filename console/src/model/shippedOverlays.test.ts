import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { SHIPPED_OVERLAYS, shippedOverlay } from './shippedOverlays'

test.each(SHIPPED_OVERLAYS)('the defaults save the shipped file for the $engine engine', ({ engine, yaml }) => {
  const saved: unknown = parse(shippedOverlay(engine, { name: 'personal-data', owner: 'security' }, 'mask'))
  expect(saved).toEqual(parse(yaml))
  expect(saved).toHaveProperty('spec.sensitive.tolerance', '0.1%')
})

test('a first overlay can count, under another name and without an owner', () => {
  const saved: unknown = parse(shippedOverlay('native', { name: '2027', owner: '' }, 'count'))
  expect(saved).toHaveProperty('metadata', { name: '2027' })
  expect(saved).toMatchObject({ spec: { sensitive: { action: 'count', native: ['*'] } } })
})
