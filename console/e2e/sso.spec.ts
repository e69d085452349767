import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Page } from '@playwright/test'
import { SignJWT, UnsecuredJWT } from 'jose'
import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { button, link } from './support/console'
import { family } from './support/manifests'
import { start } from './support/process'
import { CLIENT_ID, IdentityProvider } from './support/provider'
import { OFTEN, Server } from './support/server'
import { test as base, expect } from './support/test'

const test = base.extend<{
  clustered: boolean
  site: { server: Server; people: IdentityProvider; ci: IdentityProvider }
}>({
  clustered: [false, { option: true }],
  site: async ({ clustered }, use, testInfo) => {
    const server = await Server.create(true)
    const [people, ci] = [await IdentityProvider.start(server.url), await IdentityProvider.start(server.url)]
    try {
      const roles = [
        { group: 'platform', role: 'admin' },
        { group: 'staff', role: 'viewer' },
        { group: 'reviewers', role: 'approver' },
        { group: 'web', role: 'editor', team: 'web' },
      ]
      const pipeline = { claims: { repository: 'acme/fleet', ref: 'refs/heads/main' }, role: 'editor' }
      const issuers = [
        { name: 'corp', url: people.url, clientId: CLIENT_ID, roles },
        { name: 'ci', url: ci.url, audience: 'fleet', roles: [pipeline] },
      ]
      await server.start({ sso: { issuers }, clustered })
      await use({ server, people, ci })
      if (testInfo.status !== 'passed') await testInfo.attach('server log', { body: server.log })
    } finally {
      people.stop()
      ci.stop()
      await server.dispose()
    }
  },
  server: ({ site }, use) => use(site.server),
  otherOrigins: ({ site }, use) => use([site.people.url]),
})

async function logIn(page: Page, account: string) {
  await page.getByLabel('Account').fill(account)
  await button(page, 'Log in').click()
}

/** Calls the JSON API. */
async function call(server: Server, token: string, method: string, request = {}) {
  const response = await fetch(`${server.url}/muster.v1.${method}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify(request),
  })
  return {
    status: response.status,
    ...((await response.json()) as { name?: string; secret?: string; message?: string }),
  }
}

const whoIs = (server: Server, token: string) => call(server, token, 'AdminService/GetCaller')
const apply = (yaml: string) => ({ manifests: [{ yaml }] })
const ADMIN = { email: 'admin@example.com', groups: ['platform'] }

test('a person signs in to the console, returns to their page, and signs out', async ({ page, site }) => {
  const { server, people } = site
  await server.apply(family())
  await page.goto('/families')
  await button(page, 'Continue with 127.0.0.1').click()
  await logIn(page, 'web')
  await expect(link(page, 'logs')).toBeVisible()
  expect(page.url()).toBe(`${server.url}/families`)
  await expect(page.getByText('corp:web@example.com')).toBeVisible()
  await expect(page.getByText('viewer, editor@web')).toBeVisible()

  const before = people.refreshes
  await page.reload()
  await expect(link(page, 'logs')).toBeVisible()
  expect(people.refreshes).toBeGreaterThan(before)

  await button(page, 'Sign out').click()
  await expect(page.getByLabel('Operator token')).toBeVisible()
  expect(people.revocations).toBe(1)
  const stored = await page.evaluate(() => Object.keys(sessionStorage))
  expect(stored).toEqual(['react-router-scroll-positions'])
})

test('the console says why a person without a role is refused', async ({ page }) => {
  await page.goto('/')
  await button(page, 'Continue with 127.0.0.1').click()
  await logIn(page, 'guest')
  await expect(page.getByText('corp:guest@example.com has no role in Muster')).toBeVisible()
})

test('tokens that are expired, misaddressed or not signed by the issuer are refused', async ({ site }) => {
  const { server, people, ci } = site
  const now = Math.floor(Date.now() / 1000)
  const claims = { ...ADMIN, iss: people.url, aud: CLIENT_ID, sub: 'admin', exp: now + 300 }
  expect(await whoIs(server, await people.sign(claims))).toMatchObject({ name: 'corp:admin@example.com' })
  const shared = new SignJWT(claims).setProtectedHeader({ alg: 'HS256' })
  const [header, , signature] = (await people.sign({ ...claims, groups: ['staff'] })).split('.')
  const refused: [string, string][] = [
    [await people.sign({ ...claims, exp: now - 60 }), 'expired'],
    [await people.sign({ ...claims, exp: undefined }), 'no `exp` claim'],
    [await people.sign({ ...claims, nbf: now + 120 }), 'not valid yet'],
    [await people.sign({ ...claims, aud: 'another-app' }), 'another audience'],
    [await people.sign({ ...claims, aud: undefined }), 'no `aud` claim'],
    [await people.sign({ ...claims, iss: `${people.url}/other` }), 'issuer is not in --sso-config'],
    [await people.sign({ ...claims, email_verified: false }), 'not verified'],
    [await ci.sign(claims), 'signature'],
    [`${header}.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.${signature}`, 'signature'],
    [new UnsecuredJWT(claims).encode(), 'not signed'],
    [await shared.sign(crypto.getRandomValues(new Uint8Array(32))), 'not signed'],
  ]
  for (const [token, why] of refused) {
    expect(await whoIs(server, token)).toMatchObject({ status: 401, message: expect.stringContaining(why) })
  }
})

test('new keys work at once, withdrawn ones stop, and known ones outlast an outage', async ({ site }) => {
  const { server, people } = site
  const tokens = [await people.sign(ADMIN)]
  for (const alg of ['ES256', 'PS256', 'ES384', 'EdDSA'] as const) {
    await people.rotate(alg, 1)
    tokens.unshift(await people.sign(ADMIN))
    const statuses = []
    for (const token of tokens.slice(0, 3)) statuses.push((await whoIs(server, token)).status)
    expect(statuses, alg).toEqual([200, 200, 401].slice(0, tokens.length))
  }
  await people.rotate('RS256')
  const unknown = await people.sign(ADMIN)
  people.stop()
  expect((await whoIs(server, unknown)).status).toBe(503)
  expect((await whoIs(server, tokens[0] ?? '')).status).toBe(200)
})

test('a provider that calls itself by another URL stops the start', async ({ site }) => {
  const server = await Server.create(true)
  const issuer = { name: 'corp', clientId: CLIENT_ID, roles: [{ group: 'staff', role: 'viewer' }] }
  const url = `${site.people.url}/`
  await expect(server.start({ sso: { issuers: [{ ...issuer, url }] } })).rejects.toThrow('issuers[0].url')
  await server.dispose()
})

for (const clustered of [false, true]) {
  test.describe(clustered ? 'on a cluster' : 'on one server', () => {
    test.use({ clustered })

    test('the CLI signs in with a device code, refreshes and signs out', async ({ page, site }, testInfo) => {
      const { server, people } = site
      const env = { XDG_CONFIG_HOME: testInfo.outputPath('config'), MUSTER_SERVER: server.url }
      const muster = (...args: string[]) => start('muster', args, env).ended()
      const login = start('muster', ['login'], env)
      try {
        await expect.poll(login.output, OFTEN).toContain('confirm the code')
        await page.goto(/http\S+user_code=\S+/.exec(login.output())?.[0] ?? '')
        await button(page, 'Confirm').click()
        await logIn(page, 'admin')
        await expect.poll(login.output, OFTEN).toContain('signed in as corp:admin@example.com (admin)')
      } finally {
        await login.stop()
      }
      const sessions = join(env.XDG_CONFIG_HOME, 'muster/sessions')
      const [file = ''] = await readdir(sessions)
      expect((await stat(join(sessions, file))).mode & 0o777).toBe(0o600)

      // The provider rotates refresh tokens, and ends the session if one is used twice.
      const names = await Promise.all([1, 2, 3].map(() => muster('whoami')))
      expect(names).toEqual(Array(3).fill('corp:admin@example.com (admin)\n'))
      expect(people.refreshes).toBe(3)
      await muster('freeze', 'set', 'sale', '--for=1h', '--reason=test')
      const { entries } = await server.api(AdminService).listAudit({ action: 'freeze.set' })
      expect(entries.map(({ actor }) => actor)).toEqual(['corp:admin@example.com'])

      expect(await muster('logout')).toBe(`signed out of ${server.url}\n`)
      expect(people.revocations).toBe(1)
      expect(await muster('whoami')).toContain('run `muster login`')
    })

    test('no credential of an author approves their revision', async ({ site }) => {
      const { server, people } = site
      const create = async (by: string, name: string, role: string) => {
        const { secret = '' } = await call(server, by, 'AdminService/CreateToken', { name, kind: 'operator', role })
        await expect.poll(async () => (await whoIs(server, secret)).status, OFTEN).toBe(200)
        return secret
      }
      const approve = (token: string) => call(server, token, 'GovernanceService/Approve', { family: 'logs' })
      const author = await people.sign(ADMIN)
      const own = await create(author, 'own', 'admin')
      const derived = await create(own, 'derived', 'approver')
      expect((await whoIs(server, derived)).name).toBe('corp:admin@example.com via derived')
      await call(server, own, 'FamilyService/Apply', apply(family({ spec: 'approvals: 1' })))

      await create(server.adminToken, 'shared', 'approver')
      const rotate = (request: object) =>
        call(server, author, 'AdminService/RotateToken', { name: 'shared', ...request })
      expect((await rotate({})).message).toContain('--overlap 0s')
      const { secret: rotated = '' } = await rotate({ overlapS: 0 })
      await expect.poll(async () => (await whoIs(server, rotated)).status, OFTEN).toBe(200)

      for (const token of [author, own, derived, rotated]) {
        expect((await approve(token)).message).toContain('cannot approve it')
      }
      const reviewer = await people.sign({ email: 'reviewer@example.com', groups: ['reviewers'] })
      expect((await approve(reviewer)).status).toBe(200)
      const audit = await server.api(AdminService).listAudit({ actor: 'corp:admin@example.com', action: 'family.' })
      expect(audit.entries.map(({ actor }) => actor)).toEqual(['corp:admin@example.com via own'])
    })

    test('workloads get a role by their claims, and groups add up', async ({ site }) => {
      const { server, people, ci } = site
      const job = { aud: 'fleet', sub: 'repo:acme/fleet', repository: 'acme/fleet', ref: 'refs/heads/main' }
      const store = async (token: string, yaml: string) =>
        (await call(server, token, 'FamilyService/Apply', apply(yaml))).status
      expect((await whoIs(server, await ci.sign(job))).name).toBe('ci:repo:acme/fleet')
      expect(await store(await ci.sign(job), family())).toBe(200)
      expect(await store(await ci.sign({ ...job, ref: 'refs/heads/topic' }), family())).toBe(401)
      expect(await store(await ci.sign({ ...job, ref: 'x', ...ADMIN }), family())).toBe(401)

      const member = await people.sign({ email: 'web@example.com', groups: ['staff', 'web'] })
      const own = family({ name: 'web, owner: web', precedence: 1 }).replace('role = agent', 'label:team = web')
      expect(await store(member, own)).toBe(200)
      expect(await store(member, family({ exporter: 'nop' }))).toBe(403)
      expect((await call(server, member, 'FamilyService/GetFamily', { name: 'logs' })).status).toBe(200)
      expect((await call(server, member, 'FamilyService/DeleteFamily', { name: 'logs' })).status).toBe(403)
      expect((await call(server, member, 'FamilyService/DeleteFamily', { name: 'web' })).status).toBe(200)
    })
  })
}
