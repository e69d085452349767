import { test as base, expect } from '@playwright/test'
import { Server } from './server'

/** Each test gets its own server, and fails on a script error, a CSP violation or a request to another host. */
export const test = base.extend<{
  requireTokens: boolean
  agentInterval?: string
  server: Server
  otherOrigins: string[]
}>({
  requireTokens: [false, { option: true }],
  agentInterval: [undefined, { option: true }],
  otherOrigins: [[], { option: true }],

  server: async ({ requireTokens, agentInterval }, use, testInfo) => {
    const server = await Server.create(requireTokens, agentInterval)
    try {
      await server.start()
      await use(server)
      if (testInfo.status !== 'passed') await testInfo.attach('server log', { body: server.log })
    } finally {
      await server.dispose()
    }
  },

  baseURL: ({ server }, use) => use(server.url),

  page: async ({ page, server, otherOrigins }, use) => {
    const violations: string[] = []
    page.on('pageerror', (error) => violations.push(`script error: ${error.message}`))
    page.on('request', (request) => {
      const { protocol, origin } = new URL(request.url())
      if (protocol !== 'data:' && ![server.url, ...otherOrigins].includes(origin))
        violations.push(`request to ${request.url()}`)
    })
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) violations.push(message.text())
    })
    await use(page)
    expect(violations).toEqual([])
  },
})

export { expect }
