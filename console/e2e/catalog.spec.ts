import { heading } from './support/console'
import { expect, test } from './support/test'

test('the catalog requests its rows before any other scan, and lists the keys once', async ({ page, server }) => {
  await server.simulate({ agent: 3, gateway: 1 })
  const events: string[] = []
  let keyRequests = 0
  page.on('request', (request) => {
    const scan = /AgentService\/(\w+)$/.exec(request.url())?.[1]
    if (scan) events.push(scan)
    if (scan === 'ListAttributeKeys') keyRequests++
  })
  page.on('response', (response) => {
    if (response.url().endsWith('/ListAgents')) events.push('rows')
  })
  const facets = page.getByRole('complementary', { name: 'Facets' })

  await page.goto('/agents')
  await expect(facets.getByRole('link', { name: 'unassigned 4' })).toBeVisible()
  expect(events.slice(0, 2)).toEqual(['ListAgents', 'rows'])

  await facets.getByText('role', { exact: true }).click()
  const gateways = facets.getByRole('link', { name: 'gateway 1' })
  await expect(gateways).toBeVisible()
  await gateways.click()
  await expect(heading(page, '1 agent')).toBeVisible()
  await expect(facets.getByRole('link', { name: 'unassigned 1' })).toBeVisible()
  expect(keyRequests).toBe(1)
})
