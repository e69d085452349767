import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { GovernanceService } from '../src/gen/muster/v1/governance_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { expectAccessible, loadAxe, open } from './support/axe'
import { button, heading, signIn } from './support/console'
import { family, OVERLAY, plan, POLICY } from './support/manifests'
import { OFTEN } from './support/server'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

const SCRIPT = 'agents: [{bad_when: debug/broken, does: [{rejects: {error: invalid exporter}}]}]'

test('no page has a serious accessibility finding in either theme', async ({ page, server }) => {
  await server.simulate({ agent: 3 }, SCRIPT)
  await server.apply(`${plan('quick')}---\n${family()}`)
  const completed = await server.rollOut('logs', 'quick')
  await server.apply(family({ exporter: 'debug/broken' }))
  const preview = await server.api(FamilyService).preview({ family: 'logs', plan: 'quick' })
  const halted = await server.api(RolloutService).startRollout({ family: 'logs', plan: 'quick' })
  const failed = async () => (await server.api(AgentService).listAgents({ state: 'failed' })).agents[0]?.uid
  await expect.poll(failed, OFTEN).toBeDefined()
  const agent = `/agents/${await failed()}`
  await server.apply(`${OVERLAY}---\n${POLICY}`)
  const overlayPreview = await server.api(FamilyService).preview({ family: 'overlay/mask', plan: 'quick' })
  await server.api(RolloutService).startRollout({ family: 'overlay/mask', plan: 'quick' })
  const window = { name: 'incident', reason: 'Investigating', untilMs: BigInt(Date.now() + 3_600_000) }
  await server.api(GovernanceService).setFreeze(window)
  await server.api(GovernanceService).setPin({ ...window, family: 'logs', selector: 'role = gateway' })

  await page.goto('/')
  await expect(heading(page, 'Sign in to Muster')).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, 'sign-in')
  await signIn(page, server.adminToken)

  // Each address with text that appears once its data has loaded.
  const pages = {
    '/': 'logs r2 is halted',
    '/agents': 'agent-000002',
    '/agents?view=groups': 'Drifted',
    '/agents?view=map': '3 agents in',
    [agent]: 'Attributes and labels',
    [`${agent}?tab=config`]: 'What the agent reports',
    [`${agent}?tab=ownership`]: 'matched because',
    [`${agent}?tab=timeline`]: 'UTC',
    '/families': halted.id,
    '/families/logs': 'Revision r2',
    '/families/logs?tab=yaml': 'debug/broken',
    '/families/logs?tab=changes': 'debug/broken',
    '/families/logs?tab=settings': 'Deactivate or delete',
    '/families/logs/edit': 'violates the policy',
    [`/previews/${preview.id}`]: 'Config changes',
    '/overlays': 'security',
    '/overlays/mask': 'busy',
    '/overlays/mask/edit': 'No problems found',
    [`/previews/${overlayPreview.id}`]: 'Leak tests',
    '/compliance': 'agent-000002',
    '/compliance/policies/redact/edit': 'No problems found',
    '/versions': 'No config was tried',
    '/rollouts': completed,
    [`/rollouts/${halted.id}`]: 'invalid exporter',
    '/plans': 'No budget',
    '/plans/quick/edit': 'No problems found',
    '/freezes': 'Investigating',
    '/pins': 'Investigating',
    '/audit?object=rollout/': halted.id,
    '/cluster': 'Raft groups',
    '/connect': '3 agents connected',
    '/tokens': 'never',
  }
  for (const [path, text] of Object.entries(pages)) {
    await open(page, path)
    await expect(page.getByRole('main')).toContainText(text)
    await expectAccessible(page, path)
  }

  await button(page, 'Create token').click()
  await expect(page.getByRole('dialog')).toBeVisible()
  await expectAccessible(page, 'a dialog')
  await button(page.getByRole('dialog'), 'Cancel').click()
  await expect(page.getByRole('dialog')).toBeHidden()

  await page.keyboard.press('Control+k')
  await page.getByRole('combobox', { name: 'Page, family, rollout, agent, command or manual' }).fill('logs')
  await expect(page.getByRole('option', { name: 'logs Family' })).toBeVisible()
  await expectAccessible(page, 'go to')
  await page.keyboard.press('Enter')
  await expect(heading(page, 'Revision r2')).toBeVisible()
})
