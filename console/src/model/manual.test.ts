import { expect, test } from 'vitest'
import { GUIDES, MOVED } from './manual'

const pages = Object.keys(import.meta.glob('../../../docs/**/*.md', { query: '?raw' }))

test('every guide is a page of the manual', () => {
  for (const guide of GUIDES.values()) expect(pages).toContain(`../../../docs/${guide}.md`)
})

test('every moved page leads to one that exists', () => {
  for (const [from, to] of MOVED) {
    expect(pages).not.toContain(`../../../docs/${from}.md`)
    expect(pages).toContain(`../../../docs/${to.replace(/#.*/, '')}.md`)
  }
})
