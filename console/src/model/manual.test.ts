import { expect, test } from 'vitest'
import { GUIDES } from './manual'

test('every guide is a page of the manual', () => {
  const pages = Object.keys(import.meta.glob('../../../docs/**/*.md', { query: '?raw' }))
  for (const guide of GUIDES.values()) expect(pages).toContain(`../../../docs/${guide}.md`)
})
