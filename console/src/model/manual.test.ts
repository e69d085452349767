import { expect, test } from 'vitest'
import { GUIDES } from './manual'

const pages = Object.keys(import.meta.glob('../../../docs/**/*.md', { query: '?raw' }))

test('every guide is a page of the manual', () => {
  for (const guide of GUIDES.values()) expect(pages).toContain(`../../../docs/${guide}.md`)
})
