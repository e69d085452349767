import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { act, button, goTo, heading, link, rolloutStatus } from './support/console'
import { family, OVERLAY, plan } from './support/manifests'
import { expect, test } from './support/test'

const ADD = 'Add a recipe'

test('five clicks add nginx logs to two of three hosts, and Undo takes them back', async ({ page, server }) => {
  await server.simulate({ agent: 3 })
  const spec = 'telemetry: {interval: 1s}'
  await server.apply([plan('quick'), family({ exporter: 'otlphttp', spec }), OVERLAY].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.rollOut('overlay/mask', 'quick')
  const agents = async () => (await server.api(AgentService).listAgents({})).agents
  const before = await agents()
  const changed = async () => (await agents()).map(({ reportedHash }, at) => reportedHash !== before[at]?.reportedHash)
  const web = before.slice(0, 2).map(({ name }) => name)
  let clicks = 0
  await page.exposeFunction('countClick', () => clicks++)
  await page.addInitScript("addEventListener('pointerdown', () => countClick(), true)")
  await page.goto('/')

  await goTo(page, 'Agents')
  await expect(heading(page, '3 agents')).toBeVisible()
  await page.keyboard.press('/')
  await page.keyboard.insertText(`host.name in (${web.join()})`)
  await page.keyboard.press('Enter')
  await expect(heading(page, '2 agents')).toBeVisible()
  await button(page, ADD).click()
  await page.getByRole('radio', { name: 'nginx logs' }).click()
  // No user needs this step. It spares the test the default plan's minutes.
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
  await button(page, 'Preview').click()
  await expect(page.getByRole('dialog', { name: 'Add nginx to logs' })).toContainText(/2 agents.*access\.log/s)
  await button(page, 'Start rollout').click()
  await expect(rolloutStatus(page)).toHaveText('completed')
  await expect(page.getByText(/^nginx: [\d,.]+ records a second from 2 of 2 agents$/)).toBeVisible()
  expect(clicks).toBe(5)
  expect(await changed()).toEqual([true, true, false])

  const change = page.url()
  await act(page, 'Undo')
  await expect(page.getByRole('heading', { level: 1 })).toContainText('(undo)')
  await expect.poll(changed, { timeout: 120_000 }).toEqual([false, false, false])
  await page.goto(change)
  await expect(page.getByText(/^(Being undone|Undone) by /)).toBeVisible()
  await expect(button(page, 'Undo')).toHaveCount(0)
})

test('a recipe never reaches more agents than the list shows', async ({ page, server }) => {
  await server.simulate({ agent: 2, gateway: 1 })
  const edge = family({ name: 'edge', role: 'gateway', precedence: 101 })
  await server.apply([plan('quick'), family(), edge].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.rollOut('edge', 'quick')
  const name = (await server.api(AgentService).listAgents({ family: 'logs' })).agents[0]?.name ?? ''
  const dialog = page.getByRole('dialog')
  const submit = async (path: string, recipe: string) => {
    await page.goto(path)
    await button(page, ADD).click()
    await dialog.getByRole('radio', { name: recipe }).click()
    await button(dialog, 'Preview').click()
  }

  await submit('/agents', 'nginx logs')
  await expect(dialog.getByRole('alert')).toContainText('the agents belong to 2 roles: set Family to edge/gateway')
  await expect(dialog.getByRole('alert')).not.toContainText('--')
  await submit(`/agents?text=${name}`, 'Second OTLP backend')
  await dialog.getByLabel('URL', { exact: true }).fill('https://second.example')
  await dialog.getByLabel('Variable with the key').fill('KEY')
  await button(dialog, 'Preview').click()
  await expect(dialog.getByRole('alert')).toContainText('changes every agent of logs/agent')
  await expect(dialog.getByRole('alert')).not.toContainText('--')

  await submit(`/agents?text=${name}`, 'nginx logs')
  await link(dialog, 'Open the full preview').click()
  await expect(page).toHaveURL(/\/previews\//)
  const { changed } = await server.api(FamilyService).preview({ family: 'logs' })
  expect(changed).toBe(1n)
})
