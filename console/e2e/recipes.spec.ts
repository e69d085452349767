import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import type { Page } from '@playwright/test'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { AuthoringService, RunSampleRequestSchema, RunSampleResponseSchema } from '../src/gen/muster/v1/authoring_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { RolloutState } from '../src/gen/muster/v1/types_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, rolloutStatus, signIn, typeManifest } from './support/console'
import { grpcWebResponse, messageOf } from './support/grpcWeb'
import { family, OVERLAY, plan } from './support/manifests'
import { OFTEN, type Server } from './support/server'
import { expect, test } from './support/test'

const ADD = 'Add a recipe'
const SAVE_AND_OPEN = 'Save and open the full preview'

/** Two agents that run r1 of `logs`. */
async function runFamily(server: Server, script?: string) {
  await server.simulate({ agent: 2 }, script)
  await server.apply(`${plan('quick')}---\n${family({ exporter: 'otlphttp' })}`)
  await server.rollOut('logs', 'quick')
}

async function storeRecipe(server: Server, recipe: string) {
  const { manifest } = await server.api(AuthoringService).renderRecipe({ recipe, family: 'logs' })
  await server.apply(manifest?.yaml ?? '')
}

async function rollOutRecipe(server: Server, recipe: string) {
  await storeRecipe(server, recipe)
  await server.rollOut('logs', 'quick')
}

async function chooseRecipe(page: Page, name: string) {
  await button(page, ADD).click()
  await page.getByRole('radio', { name }).click()
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
}

const reaches = (server: Server, id: string, state: RolloutState) =>
  expect.poll(async () => (await server.api(RolloutService).getRollout({ id })).rolloutState, OFTEN).toBe(state)

const headOf = async (server: Server) => (await server.api(FamilyService).getFamily({ name: 'logs' })).family

const manifestOf = async (server: Server) =>
  (await server.api(FamilyService).getManifest({ object: { case: 'family', value: 'logs' } })).yaml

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
  await button(dialog, SAVE_AND_OPEN).click()
  await expect(page).toHaveURL(/\/previews\//)
  const { changed } = await server.api(FamilyService).preview({ family: 'logs' })
  expect(changed).toBe(1n)
})

test('a preview stores nothing, and its confirmation overwrites nothing', async ({ page, server }) => {
  await runFamily(server)
  const dialog = page.getByRole('dialog')
  await page.goto('/agents')
  await loadAxe(page)

  await chooseRecipe(page, 'nginx logs')
  await expect(dialog.getByRole('group', { name: 'Collect logs' })).toContainText('nginx logs')
  await expect(dialog.getByRole('radio').last()).toHaveValue('debug-log')
  await button(dialog, 'Preview').click()
  await expect(card(page, 'Config changes')).toContainText('access.log')
  await expectAccessible(page, 'the preview of a recipe')
  await button(dialog, 'Cancel').click()
  await expect(dialog).toBeHidden()
  expect(await headOf(server)).toMatchObject({ latest: 1n, rollout: '' })

  // Another operator saves while the preview is open.
  await chooseRecipe(page, 'nginx logs')
  await button(dialog, 'Preview').click()
  await expect(card(page, 'Config changes')).toBeVisible()
  await server.apply(family({ exporter: 'otlphttp', precedence: 101 }))
  await button(dialog, 'Start rollout').click()
  await expect(dialog.getByRole('alert')).toContainText('is at revision 2, not 1')
  expect(await headOf(server)).toMatchObject({ latest: 2n, rollout: '' })
})

test('a diff group that appears after the preview needs another confirmation', async ({ page, server }) => {
  await runFamily(server)
  const agents = server.api(AgentService)
  const uids = (await agents.listAgents({})).agents.map(({ uid }) => uid)
  await agents.labelAgents({ uids, set: { app: 'web' } })
  const dialog = page.getByRole('dialog')
  await page.goto(`/agents?selector=${encodeURIComponent('app = web')}`)
  await chooseRecipe(page, 'nginx logs')
  await button(dialog, 'Preview').click()
  await expect(dialog).toContainText('Changes the config of 2 agents')

  await agents.labelAgents({ uids: uids.slice(1), remove: ['app'] })
  await button(dialog, 'Start rollout').click()
  await expect(dialog.getByRole('alert')).toContainText('The fleet changed')
  await expect(dialog).toContainText(/Changes the config of 1 agent .*saved as r2/)
  expect(await headOf(server)).toMatchObject({ latest: 2n, rollout: '' })

  await button(dialog, 'Start rollout').click()
  await expect(rolloutStatus(page)).toHaveText('completed')
  expect(await headOf(server)).toMatchObject({ latest: 2n, stable: 2n })
})

test('an earlier recipe is removed after a later one', async ({ page, server }) => {
  await runFamily(server)
  await rollOutRecipe(server, 'nginx-logs')
  await rollOutRecipe(server, 'postgresql-logs')
  const role = card(page, 'Role agent')

  await page.goto('/families/logs?revision=2')
  await expect(role.getByRole('group', { name: /^receiver .*nginx$/ })).toContainText('Add-on nginx')
  await expect(button(page, 'Remove nginx')).toHaveCount(0)
  await link(page, 'YAML').click()
  await page.getByText('YAML of the add-on nginx').click()
  await expect(role).toContainText('access.log')

  await page.goto('/families/logs')
  await expect(button(role, 'Remove otlphttp').first()).toHaveAccessibleDescription(/only backend/)
  await expect(role).not.toContainText('~muster-addon')
  await loadAxe(page)
  await expectAccessible(page, 'a family with add-ons')
  await button(role, 'Remove nginx').first().click()
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
  await button(page.getByRole('dialog'), 'Preview').click()
  await expect(page.getByRole('dialog', { name: 'Remove nginx from logs' })).toContainText(/2 agents.*access\.log/s)
  expect((await headOf(server))?.latest).toBe(3n)
  await button(page, 'Start rollout').click()
  await expect(rolloutStatus(page)).toHaveText('completed')

  const yaml = await manifestOf(server)
  expect(yaml).toContain('postgresql')
  expect(yaml).not.toContain('nginx')
})

test('the sample box shows records as text, and keeps the lines nowhere', async ({ page, server }) => {
  const LINE = '  <b data-injected>GET</b> /cart?user=jane'
  await runFamily(server)
  const dialog = page.getByRole('dialog')
  const box = dialog.getByLabel('Try it on your own log lines')
  await page.goto('/agents')

  await chooseRecipe(page, 'Host metrics')
  await expect(box).toHaveCount(0)
  await dialog.getByRole('radio', { name: 'nginx logs' }).click()
  await box.fill(`${LINE}\nGET /healthz`)
  await button(dialog, 'Show the records').click()
  await expect(dialog).toContainText('--otelcol')

  // This server has no collector, so the test answers in its place.
  const log = { severity: 'WARN', body: LINE, attributes: { status: '404' }, resource: { 'service.name': 'nginx' } }
  const response = create(RunSampleResponseSchema, {
    recordsRead: 2n,
    bypassed: ['processor k8sattributes'],
    outputs: [{ exporter: 'otlphttp', records: 1n, logs: [log] }],
  })
  await page.route('**/RunSample', (route) =>
    route.fulfill(grpcWebResponse(toBinary(RunSampleResponseSchema, response))),
  )
  const request = page.waitForRequest('**/RunSample')
  await button(dialog, 'Show the records').click()
  const sent = fromBinary(RunSampleRequestSchema, messageOf(await request))
  expect(sent).toMatchObject({ role: 'agent', piece: 'nginx', lines: `${LINE}\nGET /healthz` })

  const exporter = card(page, 'Exporter otlphttp')
  for (const text of ['1 record arrives, of 2 read', 'WARN', LINE, 'status: 404', 'service.name: nginx'])
    await expect(exporter).toContainText(text)
  await expect(dialog).toContainText('processor k8sattributes')
  await expect(page.locator('[data-injected]')).toHaveCount(0)
  await loadAxe(page)
  await expectAccessible(page, 'sample records')

  const kept = await page.evaluate(() => JSON.stringify([location.href, history.state, localStorage, sessionStorage]))
  expect(kept).not.toContain('jane')
  expect((await headOf(server))?.latest).toBe(1n)
  await dialog.getByLabel('Name', { exact: true }).fill('web')
  await expect(exporter).toHaveCount(0)
})

test('after an undo, the editor starts from what runs and compares with that', async ({ page, server }) => {
  await runFamily(server)
  await rollOutRecipe(server, 'nginx-logs')
  const { rollout } = await server.api(RolloutService).undoRollout({ id: 'logs', plan: 'quick' })
  await reaches(server, rollout?.id ?? '', RolloutState.COMPLETED)

  await page.goto('/families/logs')
  await link(page, 'Edit from r1').click()
  await expect(page.getByRole('status').filter({ hasText: /r1.*r2.*undone/ })).toBeVisible()
  await expect(page.getByRole('textbox', { name: 'Manifest' })).not.toContainText('nginx')
  await typeManifest(page, (await manifestOf(server)).replace('4317', '4318'))
  await button(page, 'Save').click()
  const changes = card(page, 'Compared with r1').locator('[data-kind=removed], [data-kind=added]')
  await expect(changes).toHaveText([/4317/, /4318/])
  await button(page.getByRole('dialog'), 'Save').click()

  await expect(card(page, 'Revision r3')).toBeVisible()
  expect(await manifestOf(server)).not.toContain('nginx')
})

test("an agent's page names the add-on that its error is in", async ({ page, server }) => {
  const ERROR = 'failed to start journald/journal receiver: journalctl not found'
  await runFamily(server, `agents: [{bad_when: journald, does: [{rejects: {error: "${ERROR}"}}]}]`)
  await storeRecipe(server, 'journald')
  await server.api(RolloutService).startRollout({ family: 'logs', plan: 'quick' })
  const failed = async () => (await server.api(AgentService).listAgents({ state: 'failed' })).agents[0]?.uid
  await expect.poll(failed, OFTEN).toBeDefined()

  await page.goto(`/agents/${await failed()}`)
  await expect(page.getByRole('alert')).toContainText([ERROR, /The add-on journal fails on this agent.*selector/])
})

test("a family's page opens on what runs after an overlay was rolled back", async ({ page, server }) => {
  await runFamily(server, 'agents: [{bad_when: redaction/mask, does: [{rejects: {error: invalid processor}}]}]')
  await server.apply(OVERLAY)
  const rollouts = server.api(RolloutService)
  const { id } = await rollouts.startRollout({ family: 'overlay/mask', plan: 'quick' })
  await reaches(server, id, RolloutState.HALTED)
  await rollouts.undoRollout({ id })
  await reaches(server, id, RolloutState.ROLLED_BACK)

  await page.goto('/families/logs')
  await expect(card(page, 'Revision r1')).toContainText('stable')
  await expect(button(page, 'Remove otlp')).toBeEnabled()
})

test.describe('with tokens', () => {
  test.use({ requireTokens: true })

  test("a colleague's stored edit is rolled out or left out by choice", async ({ page, server }) => {
    await runFamily(server)
    const manifests = [{ path: 'logs.yaml', yaml: family({ exporter: 'otlphttp' }).replace('4317', '4318') }]
    await server.api(FamilyService, await server.operatorToken('editor', 'alice')).apply({ manifests })
    const dialog = page.getByRole('dialog')
    await page.goto('/agents')
    await signIn(page, server.adminToken)

    await chooseRecipe(page, 'nginx logs')
    await button(dialog, 'Preview').click()
    await expect(dialog.getByRole('alert')).toContainText(/alice.*set Revision to 2 .*set Revision to 1 /)
    await dialog.getByLabel('Revision', { exact: true }).fill('2')
    await button(dialog, 'Preview').click()
    await expect(card(page, 'Config changes')).toContainText('4318')
  })
})
