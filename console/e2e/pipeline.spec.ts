import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { UsageService } from '../src/gen/muster/v1/usage_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { button, card, heading, link, signIn, typeManifest } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

const MEASURED = 'telemetry: {interval: 1s}'

test('during a rollout, the picture shows the updated agents beside the others', async ({ page, server }) => {
  await server.simulate({ agent: 4 })
  const held = plan('held', '{size: 1, gate: {checks: [converged, {person: sre}]}}')
  await server.apply([plan('quick'), held, family({ exporter: 'otlphttp', spec: MEASURED })].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.apply(family({ exporter: 'otlphttp', spec: MEASURED, processors: 'redaction, batch' }))
  await server.api(RolloutService).startRollout({ family: 'logs', plan: 'held' })

  await page.goto('/families/logs')
  const role = card(page, 'Role agent')
  await expect(role).toContainText('1 agent on r2, 3 agents on r1')
  await expect(role.getByRole('group', { name: 'processor redaction' })).toContainText('added')
  await expect(role.getByRole('group', { name: 'receiver otlp' })).toContainText(/r2: .*accepted.*r1: .*accepted/)
  await expect(button(page, 'Add filter')).toBeDisabled()
  await expect(card(page, 'Throughput').getByRole('list', { name: 'Rollouts on the chart' })).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, 'a rollout in the picture')
  await expect(button(page, 'Promote for sre')).toBeEnabled()

  await button(role, 'redaction').click()
  await expect(page.getByRole('dialog')).toContainText('blocked_values')
})

test('the list of families leads with trouble, and can be filtered and sorted', async ({ page, server }) => {
  await server.simulate(
    { agent: 3, gateway: 1 },
    'agents: [{bad_when: debug/broken, does: [{rejects: {error: invalid}}]}]',
  )
  const edge = family({ name: 'web', role: 'gateway', precedence: 101, exporter: 'debug/broken' })
  await server.apply([plan('quick'), family({ exporter: 'otlphttp', spec: MEASURED }), edge].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.api(RolloutService).startRollout({ family: 'web', plan: 'quick' })

  await page.goto('/families')
  const rows = page.getByRole('table', { name: 'Families' }).locator('tbody tr')
  await expect(rows).toHaveText([/^web.*1 agent (failed|unhealthy)/, /^logs.*Healthy.*\/s/])
  await button(page, 'Agents').click()
  await expect(rows).toHaveText([/^logs/, /^web/])
  await page.getByLabel('Health', { exact: true }).selectOption('trouble')
  await expect(rows).toHaveText([/^web/])
  await page.getByLabel('Name or team').fill('LOG')
  await page.keyboard.press('Enter')
  await expect(page.getByText('No family matches')).toBeVisible()
})

test("a role's tab completes a component that no agent runs, and the picture and diff follow it", async ({
  page,
  server,
}) => {
  await server.simulate({ agent: 1 })
  const second = '    - {name: gateway, selector: role = gateway, config: "service: {pipelines: {traces: {}}}"}\n'
  await server.apply(family())
  await page.goto('/families/logs/edit')
  await typeManifest(page, family() + second)
  await expect(card(page, 'Pipelines of role gateway')).toContainText('added')

  await button(page, 'Role agent').click()
  await expect(card(page, 'Pipelines of role gateway')).toHaveCount(0)
  await expect(card(page, 'Unsaved changes')).toHaveCount(0)
  await page.getByRole('textbox', { name: 'Config of role agent' }).press('ControlOrMeta+End')
  await page.keyboard.insertText('processors:\n  tail_sampling:\n    ')
  await page.keyboard.type('decision_w')
  await expect(page.getByRole('option', { name: 'decision_wait', exact: true })).toBeVisible()
  await expect(card(page, 'Unsaved changes')).toContainText('tail_sampling')
})

test('Ctrl+K finds a section of the manual', async ({ page }) => {
  await page.goto('/families')
  await expect(heading(page, 'Families')).toBeVisible()
  await page.keyboard.press('Control+k')
  await page.keyboard.type('okta')
  await page
    .getByRole('option', { name: /Manual$/ })
    .first()
    .click()
  await expect(page).toHaveURL(/\/manual\/operate\/sso/)
})

test.describe('with tokens', () => {
  test.use({ requireTokens: true })

  test("a team's role gets the status, rates and markers of its own families only", async ({ page, server }) => {
    await server.simulate({ agent: 1, gateway: 3 })
    await server.api(AgentService).labelAgents({ selector: 'role = agent', set: { team: 'web' } })
    const own = family({ name: 'web', exporter: 'otlphttp', spec: MEASURED })
      .replace('{name: web}', '{name: web, owner: web}')
      .replace('role = agent', "'label:team = web'")
    const other = family({ name: 'secret', role: 'gateway', precedence: 101, exporter: 'otlphttp', spec: MEASURED })
    await server.apply([plan('quick'), own, other].join('---\n'))
    await server.rollOut('web', 'quick')
    await server.rollOut('secret', 'quick')
    const { secret } = await server
      .api(AdminService)
      .createToken({ name: 'web', kind: 'operator', teamRole: 'viewer@web' })
    const [admin, team] = [server.api(UsageService), server.api(UsageService, secret)]
    await expect.poll(async () => (await admin.getThroughput({ family: 'secret' })).points.length).toBeGreaterThan(0)

    const { points, rollouts } = await team.getThroughput({})
    const ofFamily = await admin.getThroughput({ family: 'web' })
    expect(points.length).toBeGreaterThan(0)
    expect(points).toEqual(ofFamily.points.slice(0, points.length))
    expect(rollouts.map((rollout) => rollout.family)).toEqual(['web'])
    for (const name of ['secret', 'missing']) {
      await expect(team.getThroughput({ family: name })).rejects.toThrow('does not belong to team web')
      await expect(team.getPipeline({ family: name })).rejects.toThrow('does not belong to team web')
    }

    // The admin's answers are fresh enough for the console's call, and must not be reused for it.
    await server.api(AgentService).getStatus({ maxAgeMs: 5000 })
    await page.goto('/')
    await signIn(page, secret)
    await expect(card(page, 'What runs?')).toContainText('1 of 1 connected agent healthy')
    await card(page, 'Throughput')
      .getByRole('link', { name: /^web r1/ })
      .click()
    await link(card(page, 'Details'), 'web').click()
    await expect(card(page, 'Role agent')).toContainText('/s accepted')
    await expect(button(page, 'Add source')).toBeDisabled()
  })
})
