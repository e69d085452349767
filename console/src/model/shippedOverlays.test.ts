import { expect, test } from 'vitest'
import { parse } from 'yaml'
import shipped from '../../../deploy/overlays/personal-data.yaml?raw'
import { shippedOverlay } from './shippedOverlays'

test('the defaults save the shipped file', () => {
  const saved: unknown = parse(shippedOverlay({ name: 'personal-data', owner: 'security' }, 'mask'))
  expect(saved).toEqual(parse(shipped))
  expect(saved).toHaveProperty('spec.sensitive.tolerance', '0.1%')
})

test('a first overlay can count, under another name and without an owner', () => {
  const saved: unknown = parse(shippedOverlay({ name: '2027', owner: '' }, 'count'))
  expect(saved).toHaveProperty('metadata', { name: '2027' })
  expect(saved).toHaveProperty('spec.sensitive.action', 'count')
})
