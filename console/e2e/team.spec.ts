import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, signIn, typeManifest } from './support/console'
import { family } from './support/manifests'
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
  await link(page, 'Kubernetes').click()
  await expect(main).toContainText('Pods cannot reach a loopback address')
  await expect(main).not.toContainText('--for helm')
  await page.getByLabel('OpAMP endpoint, as a pod reaches it').fill('wss://muster.muster.svc:4320/v1/opamp')
  await expect(main).toContainText(/create secret generic muster.*--for helm.*helm upgrade/s)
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
  await expect(main.getByRole('link', { name: /^Connected 2/ })).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, "a team's overview")

  const menu = await page.getByRole('navigation', { name: 'Main' }).getByRole('link').allInnerTexts()
  expect(menu).not.toContain('Audit')
  for (const name of menu) {
    await goTo(page, name)
    await expect(page).toHaveTitle(new RegExp(`^${name}`))
    await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
    await expect(main, name).not.toContainText(/Could not load|Not available/)
  }
  await goTo(page, 'Connect')
  await expect(main).toContainText('2 agents connected')

  await link(page, 'Create a family').click()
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
