import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, rolloutStatus, typeManifest } from './support/console'
import { family, OVERLAY, plan } from './support/manifests'
import { start } from './support/process'
import { expect, test } from './support/test'

const rows = (...limits: string[]) => limits.map((limit, index) => `agent-00000${index}: {size: ${limit}}`).join(', ')

const withVariables = (values: string) =>
  family({
    spec: `variables: {by: host.name, values: {${values}}}`,
    exporterSettings: '{sampling_initial: "${var:size}"}',
  })

test("a role's config, variables and patterns are edited in their own shape", async ({ page, server }) => {
  const stored = async (kind: 'family' | 'overlay', value: string) =>
    (await server.api(FamilyService).getManifest({ object: { case: kind, value } })).yaml
  await server.simulate({ agent: 2 })
  await server.apply(withVariables(rows('1', '2')))
  await page.goto('/families/logs/edit')
  await loadAxe(page)

  await button(page, 'Role agent').click()
  await page.getByRole('textbox', { name: 'Config of role agent' }).press('ControlOrMeta+Home')
  await page.keyboard.insertText('# Owned by the platform team.\n')
  await button(page, 'Variables').click()
  await act(page, 'Import CSV', {
    'Paste CSV, or cells from a spreadsheet': 'Size;Host\n10;agent-000000\n20;agent-000001',
  })
  const cell = page.getByLabel('size of agent-000001')
  await cell.fill('')
  await expect(cell).toHaveAttribute('aria-invalid', 'true')
  await expect(page.getByLabel('size of agent-000000')).toHaveAttribute('aria-invalid', 'false')
  await expectAccessible(page, 'variables')
  await card(page, 'Validation').getByRole('button', { name: /^Line/ }).click()
  await expect(page.locator('.cm-activeLine')).toContainText('agent-000001')
  await button(page, 'Variables').click()
  await cell.fill('30')
  await act(page, 'Save')
  expect(await stored('family', 'logs')).toMatch(/# Owned by the platform team.*size: "10".*size: "30"/s)

  await page.goto('/overlays/_new')
  await button(page, 'Sensitive data').click()
  await page.getByLabel('Action').selectOption('count')
  await page.getByLabel('Payment card numbers').uncheck()
  await button(page, 'Add a pattern').click()
  await page.getByLabel('Pattern name').fill('employee-id')
  await page.getByLabel('Regular expression').fill('EMP-[0-9]{6}')
  await page.getByLabel('Example for the leak test').fill('EMP-004711')
  await page.getByLabel('IBANs').check()
  await page.getByLabel('Families with the native engine').fill('*')
  await page.getByLabel('Keys to mask').fill('password\n*secret*\n')
  await page.getByLabel('Allowed keys').fill('message_id')
  await page.getByLabel('Patterns to hash').fill('email')
  await page.getByLabel('Patterns to hash').fill('')
  await act(page, 'Save')
  const overlay = await stored('overlay', 'personal-data')
  expect(overlay).toMatch(/action: count.*email.*employee-id/s)
  for (const part of ['iban', 'native:', '*secret*', 'message_id']) expect(overlay).toContain(part)
  expect(overlay).not.toMatch(/card|hash/)
})

test("the editor warns of a selector's unknown key, and ignores an overlay's rollout", async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await server.apply([plan('quick'), family(), OVERLAY].join('---\n'))
  await server.rollOut('logs', 'quick')
  await page.goto('/overlays/mask')
  await button(page, 'Preview r1').click()
  await expect(card(page, 'Leak tests')).toContainText(/\d+ not run/)

  await page.goto('/families/logs/edit')
  await typeManifest(page, family().replace('role = agent', 'rol = agent'))
  await expect(card(page, 'Validation')).toContainText("No agent has the selector's key rol")

  await server.rollOut('overlay/mask', 'quick')
  await page.waitForResponse(/GetManifest/)
  await typeManifest(page, family({ processors: 'redaction, batch' }))
  await act(page, 'Save')
  await expect(heading(page, 'Revision r3')).toBeVisible()
})

test('a halted rollout leads with the changed agents that failed', async ({ page, server }) => {
  // It fails only when its apply times out, so the other agent of its wave has time to converge.
  await server.simulate({ agent: 5 }, 'agents: [{bad_when: "6666", does: [{unhealthy_after: {after: 1ms}}]}]')
  const canary = '{size: 1, selector: host.name = agent-000002, groupBy: host.name}'
  const byHost = plan('by-host', canary).replace('100%', '100%, groupBy: host.name')
  await server.apply([plan('quick'), byHost, withVariables(rows('1', '2', '3', '4', '5'))].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.apply(withVariables(rows('1', '2', '30', '40', '6666')))
  const { id } = await server.api(RolloutService).startRollout({ family: 'logs', plan: 'by-host' })
  await page.goto(`/rollouts/${id}`)
  await expect(rolloutStatus(page)).toHaveText('halted')
  await expect(card(page, 'Progress')).toContainText('1 of 3 changed agents failed')

  const wave = card(page, 'Role agent').locator('.wave').last()
  await expect(wave.locator('summary')).toContainText(/2 agents.*2 groups: agent-00000[34], agent-00000[34]/)
  await expect(card(page, 'Timeline')).toContainText('wave 2: 2 agents')
  await expect(wave.locator('summary')).toContainText('halted')
  await expect(wave.getByRole('img', { name: /1 rejected/ })).toBeVisible()
  await expect(wave.locator('summary [data-tone=ok]')).toHaveCount(0)
  await expect(wave.getByRole('listitem').filter({ hasText: /Healthy/ })).toContainText(/^failed/)

  await goTo(page, 'Audit')
  await link(page, 'Show the diff').click()
  await expect(page).toHaveURL('/families/logs?tab=changes&revision=2')
  await expect(page.getByRole('main')).toContainText('6666')
})

test("a long pipeline's exporter is within its card", async ({ page, server }) => {
  const processors = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `batch/${name}-with-a-long-name`)
  const declared = processors.map((name) => `${name}: {}`).join(`\n${' '.repeat(10)}`)
  await server.simulate({ agent: 1 })
  await server.apply(
    `${plan('quick')}---\n${family({ processors: processors.join(', ') }).replace('batch: {}', declared)}`,
  )
  await server.rollOut('logs', 'quick')
  await page.goto('/agents')
  await page.getByRole('link', { name: 'agent-000000' }).click()
  const graph = page.getByRole('group', { name: 'Pipeline graph' })
  await expect(graph.getByRole('group', { name: /^exporter debug/ })).toBeVisible()
  await expect.poll(() => graph.evaluate((it) => it.scrollWidth - it.clientWidth)).toBe(0)
})

test("a pod that has gone does not fail its family, and its roles' equal warnings are one", async ({
  page,
  server,
}) => {
  await server.simulate({ agent: 2 })
  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  // A pod that leaves before it has applied its config.
  const pod = ['--roles=agent=1', '--seed=2', '--transport=ws', '--ramp=100ms', '--duration=2s', '--apply-timeout=1m']
  await start('muster-loadtest', ['run', `--server=${server.opampUrl}`, ...pod]).ended()
  await page.goto('/families')
  const row = page.getByRole('row', { name: /^logs/ })
  await expect(link(row, '3')).toBeVisible()
  await expect(row).toContainText(/Healthy|1 agent lost/)
  await link(row, 'logs').click()
  await expect(card(page, 'Agents')).toContainText(/Owned3Converged2Failed0(Shut down|Lost)1/)

  // No pipeline uses `batch`, in either role.
  const unused = (role: string) => family({ role, processors: '' })
  await server.apply(unused('agent') + unused('gateway').replace(/.*roles:\n/s, ''))
  await page.goto('/families/logs')
  await expect(page.locator('.notice').filter({ hasText: 'batch' })).toHaveText([/^Roles agent, gateway: /])
})

test("a role's view numbers problems by its own lines", async ({ page, server }) => {
  await server.simulate({ agent: 1 })
  await page.goto('/families/_new')
  // No pipeline uses `batch`, in either role.
  const unused = (role: string) => family({ role, processors: '' })
  await typeManifest(page, unused('agent') + unused('gateway').replace(/.*roles:\n/s, ''))
  const places = card(page, 'Validation').getByRole('listitem').filter({ hasText: 'batch' }).getByRole('button')
  await expect(places).toHaveText(['Line 14', 'Line 30'])
  await button(page, 'Role agent').click()
  await expect(places).toHaveText(['Line 4', 'Show in the manifest'])
  await places.first().click()
  await expect(page.getByRole('textbox', { name: 'Config of role agent' }).locator('.cm-activeLine')).toContainText(
    'batch',
  )
  await places.last().click()
  await expect(places).toHaveText(['Line 14', 'Line 30'])
})

test('a family gets variables and a default row from the editor', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await page.goto('/families/_new')
  await typeManifest(page, family({ exporterSettings: '{sampling_initial: "${var:size}"}' }))
  await act(page, 'Add variables', {
    'Attribute that chooses the row': 'host.name',
    'Key of the first row': 'agent-000000',
    'Variable name': 'size',
    'Value in that row': '1',
  })
  await page.getByLabel('size of the default row').fill('7')
  await act(page, 'Save')
  await link(page, 'Edit').click()
  await button(page, 'Variables').click()
  await expect(page.getByLabel('size of agent-000000')).toHaveValue('1')
  await expect(page.getByLabel('size of the default row')).toHaveValue('7')
})

test('a preview can be started once the rollout that blocked it has ended', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await server.apply(`${plan('held', '{size: 1, gate: {checks: [{person: sre}]}}')}---\n${family()}`)
  const { id } = await server.api(RolloutService).startRollout({ family: 'logs', plan: 'held' })
  await server.apply(family({ processors: 'redaction, batch' }))
  await page.goto('/families/logs')
  await button(page, 'Preview r2').click()
  await expect(button(page, 'Start rollout')).toBeDisabled()
  await server.api(RolloutService).rollbackRollout({ id })
  await expect(button(page, 'Start rollout')).toBeEnabled()
})
