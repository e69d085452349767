import type { Page } from '@playwright/test'
import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { expectAccessible, loadAxe, open } from './support/axe'
import { act, button, card, goTo, heading, link, menu, signIn, typeManifest, tabs } from './support/console'
import { family, OVERLAY, plan, POLICY } from './support/manifests'
import { OFTEN } from './support/server'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

test('Connect has commands for each platform, and a checklist', async ({ page, server }) => {
  const main = page.getByRole('main')
  await page.goto('/')
  await signIn(page, server.adminToken)
  await expect(heading(page, 'Connect a collector')).toBeVisible()
  await act(page, 'Create token', { Name: 'hosts' })
  await expect(page.getByRole('group', { name: 'secret' })).toHaveText(/export MUSTER_AGENT_TOKEN=\S{20}/)
  await expect(page.getByRole('group', { name: 'download commands' })).toContainText('V=0.158.0')
  await expect(main).toContainText(/Port 8888 must be free.*output has the cause.*why a collector does not connect/)
  await expect(page.getByRole('group', { name: 'test log command' })).toContainText(/4318\/v1\/logs.*@example.com/s)
  await link(page, 'Kubernetes').click()
  await expect(main).toContainText('Pods cannot reach a loopback address')
  await expect(main).not.toContainText('muster connect')
  await page.getByLabel('OpAMP endpoint, as a pod reaches it').fill('wss://muster.muster.svc:4320/v1/opamp')
  await expect(main).toContainText(/helm status.*muster connect.*wss:\/\/muster.muster.svc/s)
  await link(page, 'Linux package').click()
  await expect(main).toContainText('--for systemd')
  await server.simulate({ agent: 1 })
  await server.apply(family())
  await expect(main.getByText('done', { exact: true })).toHaveCount(3)
})

test('an admin sets up a team, whose editor can start without an error', async ({ page, server }) => {
  const main = page.getByRole('main')
  await server.simulate({ agent: 2, gateway: 1 })
  await server.apply(family({ name: 'shared', role: 'gateway' }))
  await server.api(AgentService).labelAgents({ selector: 'role = agent', set: { team: 'payments' } })

  await page.goto('/tokens')
  await signIn(page, server.adminToken)
  await act(page, 'Create token', { Name: 'hosts', Kind: 'enrolment', Team: 'payments' })
  await expect(page.getByRole('row', { name: /^hosts valid enrolment team=payments/ })).not.toContainText('never')
  await act(page, 'Create token', { Name: 'payments-ci', Kind: 'operator', Role: 'editor', Team: 'payments' })
  await expect(page.getByRole('row', { name: /^payments-ci valid operator editor@payments/ })).toBeVisible()
  const secret = await page.getByRole('group', { name: 'secret' }).innerText()
  await expect(button(page, 'Sign out')).toBeInViewport()
  await button(page, 'Sign out').click()
  await page.waitForURL('/')
  await signIn(page, secret.trim())

  await expect(main).toContainText('team payments')
  await expect(main.getByRole('link', { name: /of 2 connected agents/ })).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, "a team's overview")

  const entries = {
    Overview: [],
    Agents: ['Agents', 'Usage', 'Versions'],
    Flows: [],
    Protection: ['Leaks', 'Compliance'],
    Rollouts: ['Rollouts', 'Plans', 'Freezes', 'Pins'],
    Configs: ['Families', 'Overlays', 'Secrets', 'Tenants'],
    Connect: [],
    Manual: [],
  }
  await expect(menu(page).getByRole('link')).toHaveText(Object.keys(entries))
  for (const [entry, names] of Object.entries(entries)) {
    for (const tab of names.length > 0 ? names : [undefined]) {
      await goTo(page, entry, tab)
      await expect(page).toHaveTitle(new RegExp(`^${tab ?? entry}`))
      await expect(tabs(page).getByRole('link')).toHaveText(names)
      await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
      await expect(main, tab ?? entry).not.toContainText(/Could not load|Not available/)
    }
  }
  await goTo(page, 'Connect')
  await expect(main).toContainText('2 agents connected')
  await expect(main).toContainText("needs your team's name, as the label team=payments")

  await link(page, 'Create a family').click()
  await expect(page.getByRole('textbox', { name: 'Manifest' })).toContainText(/localhost:4318.*verbosity: detailed/s)
  await expect(card(page, 'Validation')).toContainText('No problems found')
  await act(page, 'Save')
  await expect(heading(page, 'payments-family')).toBeVisible()

  await page.goto('/families/_new')
  await typeManifest(page, family({ precedence: 7 }))
  await expect(card(page, 'Validation').getByRole('listitem').first()).toContainText('team payments')
  await page.goto('/audit')
  await expect(main).toContainText('Not available to your role')
  await expect(main).not.toContainText('ListAudit')
})

/** Opens every page that links lead to from the overview, and returns their addresses. */
async function crawl(page: Page) {
  const pending = new Set<unknown>()
  page.on('request', (request) => pending.add(request))
  page.on('requestfinished', (request) => pending.delete(request))
  page.on('requestfailed', (request) => pending.delete(request))
  // Filters combine without end, so one address stands for all with its path, tab and first parameter.
  const kindOf = (href: string) => {
    const { pathname, searchParams } = new URL(href, page.url())
    return [pathname, searchParams.get('tab'), searchParams.get('view'), [...searchParams.keys()][0]].join()
  }
  const found = new Map([[kindOf('/'), { href: '/', from: '' }]])
  for (const { href, from } of found.values()) {
    await open(page, href)
    await expect(page).not.toHaveTitle(/^Page not found/)
    await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
    await expect.poll(() => pending.size, OFTEN).toBe(0)
    expect
      .soft(await page.getByRole('main').innerText(), `${href}, linked from ${from}`)
      .not.toMatch(/Not available|Could not load|Not found|Invalid request|does not belong|concerns the whole fleet/)
    // The manual makes no API call, and its text quotes these errors.
    const links = page.locator('main a[href^="/"]:not([href^="/manual"]), nav[aria-label=Main] a[href^="/"]')
    for (const next of await links.evaluateAll((all) => all.map((it) => it.getAttribute('href') ?? ''))) {
      if (!found.has(kindOf(next))) found.set(kindOf(next), { href: next, from: href })
    }
  }
  return [...found.values()].map(({ href }) => href)
}

const COUNTING = `apiVersion: muster/v1
kind: Overlay
metadata: {name: count, owner: security}
spec:
  families: [payments-logs]
  sensitive: {action: count, patterns: [email]}
`

test("a team's overview names the conditions of its own agents only", async ({ page, server }) => {
  const label = (selector: string, set: Record<string, string>) =>
    server.api(AgentService).labelAgents({ selector, set })
  await server.simulate({ agent: 2 })
  await label('host.name = agent-000000', { team: 'payments' })
  await server.apply(
    [plan('quick'), family().replace('role = agent', '"role = agent, label:moved != yes"')].join('---\n'),
  )
  await server.rollOut('logs', 'quick')
  await label('host.name = agent-000001', { moved: 'yes' })
  const token = await server
    .api(AdminService)
    .createToken({ name: 'ci', kind: 'operator', teamRole: 'viewer@payments' })
  await page.goto('/')
  await signIn(page, token.secret)
  const answer = card(page, 'What runs?')
  await expect(answer).toHaveAttribute('data-tone', 'ok')
  await label('host.name = agent-000000', { moved: 'yes' })
  await page.reload()
  await expect(link(answer, '1 agent: owner changing')).toBeVisible()
  await expect(answer).toHaveAttribute('data-tone', 'warn')
})

test("a team's editor is offered nothing that the server refuses", async ({ page, server }) => {
  const main = page.getByRole('main')
  await server.simulate({ agent: 2, gateway: 1 })
  await server.api(AgentService).labelAgents({ selector: 'role in (agent, gateway)', set: { team: 'payments' } })
  const own = family({ name: 'payments-logs, owner: payments', precedence: 200 })
  await server.apply(
    [
      plan('quick'),
      plan('held', '{size: 1, gate: {checks: [converged, {person: security}]}}'),
      family({ name: 'shared', role: 'gateway' }),
      own.replace('role = agent', '"label:team = payments, role = agent"'),
      OVERLAY,
      COUNTING,
      POLICY,
    ].join('---\n'),
  )
  await Promise.all([server.rollOut('shared', 'quick'), server.rollOut('payments-logs', 'quick')])
  await server.rollOut('overlay/mask', 'quick')
  await server.api(RolloutService).startRollout({ family: 'overlay/count', plan: 'held' })
  const token = await server
    .api(AdminService)
    .createToken({ name: 'ci', kind: 'operator', teamRole: 'editor@payments' })
  // The overlay's rollout composes it a moment after the start.
  await expect(() => server.api(FamilyService).getFamily({ name: 'payments-logs', revision: 3n })).toPass()
  await page.goto('/families/payments-logs?revision=3')
  await signIn(page, token.secret)
  await expect(main).toContainText('On, through an overlay')

  await test.step('links', async () => {
    const visited = (await crawl(page)).join('\n')
    for (const part of ['/overlays/count', '/rollouts/ro-', 'tab=ownership', 'tab=settings', '_new?agent='])
      expect(visited).toContain(part)
    expect(visited).not.toMatch(/\/families\/shared|\/audit/)
  })

  await test.step('actions', async () => {
    const refused = {
      '/overlays': ['New overlay'],
      '/overlays/mask': ['Edit', 'Delete', 'Preview r1'],
      '/compliance': ['New policy', 'Edit', 'Delete'],
      '/plans': ['New plan', 'Edit', 'Delete'],
      '/agents?lacks=processor:redaction': ['Fix with an overlay'],
      '/families/_new?selector=role%3Dagent': ['Canary on these agents'],
    }
    for (const [path, names] of Object.entries(refused)) {
      await open(page, path)
      for (const name of names) {
        await expect(button(page, name).first()).toBeDisabled()
        await expect(button(page, name).first()).toHaveAccessibleDescription(/not limited to a team/)
      }
    }
  })

  await test.step("an agent in another team's family", async () => {
    await open(page, '/families/_new?selector=role%3Dgateway')
    await expect(main).toContainText("The family shared owns 1 matching agent now, and is not your team's")
    await expect(link(page, 'shared')).toHaveCount(0)
    await open(page, '/agents?family=shared')
    await main.getByRole('link', { name: /^gateway-/ }).click()
    await link(page, 'Import as family').click()
    await expect(card(page, 'Matching agents')).toContainText('label:team = payments')
    await expect(button(page, 'Save')).toBeEnabled()
  })

  await test.step('counts say what they count', async () => {
    await open(page, '/versions')
    await expect(main).toContainText(/of \d checked collectors/)
    await open(page, '/compliance')
    await expect(page.locator('.stat').first().locator('+ *')).toContainText('Judged3')
    await expect(main).toContainText('SDKs and stopped collectors are not judged')
  })
})
