import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { act, button, card, link, rolloutStatus } from './support/console'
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
  await expect(button(page, 'Roll back now')).toBeVisible()
  await expect(card(page, 'Errors')).toContainText(ERROR)
  await expect(link(card(page, 'Progress'), '1 rejected')).toBeVisible()
  await expect(link(card(page, 'Progress'), '3 waiting')).toBeVisible()
  await expect(button(page, 'Pause')).toHaveAccessibleDescription('The rollout is halted.')

  await card(page, 'Errors')
    .getByRole('link', { name: /^agent-/ })
    .click()
  await expect(page.getByRole('alert').filter({ hasText: 'The collector reports an error' })).toContainText(ERROR)
  await page.goBack()

  await act(page, 'Roll back', { Reason: 'Bad exporter' })
  await expect(rolloutStatus(page)).toHaveText('rolled back')
  const revisions = async () => (await server.api(AgentService).listAgents({})).agents.map(({ revision }) => revision)
  await expect.poll(revisions).toEqual([1n, 1n, 1n, 1n])
})
