import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { act, button, card, heading, link, rolloutStatus } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

const ERROR = 'cannot start exporter debug/broken: invalid verbosity'
const SCRIPT = `agents: [{bad_when: debug/broken, does: [{rejects: {error: "${ERROR}"}}]}]`

test('a bad canary is diagnosed and rolled back', async ({ page, server }) => {
  await server.simulate({ agent: 4 }, SCRIPT)
  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  await server.apply(family({ exporter: 'debug/broken' }))
  await server.api(RolloutService).startRollout({ family: 'logs', plan: 'quick' })

  await page.goto('/')
  await card(page, 'Needs attention')
    .getByRole('link', { name: /logs r2 is halted/ })
    .click()
  await expect(page.getByRole('alert').filter({ hasText: 'Halted' })).toContainText('1 agent rejected the new config')
  await expect(button(page, 'Undo now')).toBeVisible()
  await expect(card(page, 'Errors')).toContainText(ERROR)
  await expect(link(card(page, 'Progress'), '1 rejected')).toBeVisible()
  await expect(link(card(page, 'Progress'), '3 waiting')).toBeVisible()
  await expect(button(page, 'Pause')).toHaveAccessibleDescription('The rollout is halted.')

  await card(page, 'Errors')
    .getByRole('link', { name: /^agent-/ })
    .click()
  await expect(page.getByRole('alert').filter({ hasText: 'The collector reports an error' })).toContainText(ERROR)
  await page.goBack()

  await act(page, 'Undo', { Reason: 'Bad exporter' })
  await expect(rolloutStatus(page)).toHaveText('rolled back')
  const revisions = async () => (await server.api(AgentService).listAgents({})).agents.map(({ revision }) => revision)
  await expect.poll(revisions).toEqual([1n, 1n, 1n, 1n])
})

test('Undo takes back a completed rollout once', async ({ page, server }) => {
  await server.simulate({ agent: 1 })
  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  await server.apply(family({ exporter: 'debug/next' }))
  await server.rollOut('logs', 'quick')

  await page.goto('/families/logs')
  await act(page, 'Undo')
  await expect.poll(async () => (await server.api(AgentService).listAgents({})).agents[0]?.revision).toBe(1n)
  await page.goto('/families/logs')
  await button(page, 'Undo').click()
  await expect(page.getByText('The last change is already undone')).toBeVisible()
})

test('one operator promotes a canary, and can take a first rollout back', async ({ page, server }) => {
  await server.simulate({ gateway: 1, agent: 2 })
  const agents = family().split('  roles:\n')[1] ?? ''
  await server.apply(`${family({ role: 'gateway' })}${agents}      after: [gateway]\n`)
  await server.apply(`${plan('quick')}---\n${plan('reviewed', '{size: 1, gate: {checks: [{person: sre}]}}')}`)
  const running = async (wanted: bigint) =>
    (await server.api(AgentService).listAgents({})).agents.filter(({ revision }) => revision === wanted).length
  const choosePlan = async (name: string) => {
    const before = page.url()
    await page.getByLabel('Plan', { exact: true }).selectOption(name)
    await expect(page).not.toHaveURL(before)
  }

  await test.step('the preview and the confirmation say what precedes the canary', async () => {
    await page.goto(`/families/logs?canary=${encodeURIComponent('host.name = agent-*1')}`)
    await act(page, 'Preview canary', { 'Plan name': 'staged' })
    const warning = '1 agent outside the canary changes first'
    await expect(page.locator('.notice').first()).toContainText(warning)
    // The console's own plan, without the minutes that it soaks for.
    const { yaml } = await server.api(FamilyService).getManifest({ object: { case: 'plan', value: 'staged' } })
    await server.apply(yaml.replaceAll(/soak: "?\w+"?/g, 'soak: 0s').replace('staged', 'hurried'))
    await page.reload()
    await choosePlan('hurried')
    await button(page, 'Start rollout').click()
    await expect(page.getByRole('dialog')).toContainText(warning)
    await button(page.getByRole('dialog'), 'Start rollout').click()
  })

  await test.step('the starter promotes', async () => {
    await expect(button(page, 'Promote')).toBeVisible()
    expect(await running(1n)).toBe(2)
    await act(page, 'Promote')
    await expect(rolloutStatus(page)).toHaveText('completed')
  })

  await test.step('the family goes back to its baseline', async () => {
    await button(page, 'Undo').click()
    await expect(page.getByRole('dialog')).toContainText('the default baseline stops every pipeline')
    await link(page.getByRole('dialog'), 'Open the full preview').click()
    await expect(heading(page, 'Preview of rollback to the baseline of r1')).toBeVisible()
    await choosePlan('quick')
    await act(page, 'Start rollout')
    await expect(rolloutStatus(page)).toHaveText('completed')
    expect(await running(2n)).toBe(3)
    await page.goto('/')
    await link(card(page, 'Is data flowing?'), '3 agents exporting nothing').click()
    await expect(heading(page, '3 agents')).toBeVisible()
    await page.getByRole('row').nth(1).getByRole('link').first().click()
    await expect(page.getByRole('alert').filter({ hasText: 'This collector exports nothing' })).toBeVisible()
  })

  await test.step('it goes forward again, and a manual approval needs another operator', async () => {
    await page.goto('/families/logs')
    await button(page, 'Preview r1').click()
    await expect(heading(page, 'Preview of r1')).toBeVisible()
    await choosePlan('reviewed')
    await expect(page.getByText('needs a second operator')).toBeVisible()
    await act(page, 'Start rollout')
    await expect(button(page, 'Promote for sre')).toHaveAccessibleDescription(/another operator must promote/)
  })
})
