import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { CoverageService } from '../src/gen/muster/v1/coverage_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { GovernanceService } from '../src/gen/muster/v1/governance_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { expectAccessible, loadAxe, open } from './support/axe'
import { act, button, card, goTo, heading, link, rolloutStatus, signIn } from './support/console'
import { family, plan } from './support/manifests'
import { start } from './support/process'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

const PINNED = 'agent-000003'
const SCRIPT = 'agents: [{bad_when: debug/broken, does: [{rejects: {error: invalid exporter}}]}]'

test('a change is approved, certified, audited and halted, by mouse and by keyboard', async ({
  page,
  server,
}, info) => {
  const main = page.getByRole('main')
  const dialog = page.getByRole('dialog')
  const rollouts = server.api(RolloutService)
  await server.simulate({ agent: 4 }, SCRIPT)
  await server.apply(`${plan('quick')}---\n${family()}`)
  const first = await server.rollOut('logs', 'quick')
  const pin = { name: 'debugging', family: 'logs', agent: PINNED, reason: 'Incident' }
  await server.api(GovernanceService).setPin({ ...pin, untilMs: BigInt(Date.now() + 3_600_000) })
  const vendor = { exporter: 'otlphttp', exporterSettings: '{endpoint: "https://logs.vendor.example"}' }
  // The author's role may approve, so only authorship can rule it out.
  const author = await server.operatorToken('admin', 'author')
  const apply = (yaml: string) => server.api(FamilyService, author).apply({ manifests: [{ path: 'logs.yaml', yaml }] })
  await apply(family({ ...vendor, spec: 'approvals: 1' }))
  const { id } = await rollouts.startRollout({ family: 'logs', plan: 'quick' })

  await test.step("Connect prints the server's OpAMP port", async () => {
    await page.goto('/connect')
    await signIn(page, author)
    await expect(main).toContainText(`--endpoint ${server.opampUrl.replace('http', 'ws')}`)
    expect((await fetch(`${server.url}/console/opamp`)).status).toBe(401)
  })

  await test.step('the author cannot approve', async () => {
    await open(page, `/rollouts/${id}`)
    await expect(button(page, 'Approve')).toBeDisabled()
    await expect(main).toContainText('You wrote this revision, so another operator must approve it')
    await button(page, 'Sign out').click()
    await page.waitForURL('/')
    await signIn(page, await server.operatorToken('admin', 'reviewer'))
    await loadAxe(page)
  })

  await test.step('an approver sees the effects, reach, diff and plan', async () => {
    await open(page, `/rollouts/${id}`)
    await expect(card(page, 'What this change can do')).toContainText('logs.vendor.example')
    await expect(main.locator('.stat').filter({ hasText: 'Members' })).toContainText(/Members\s*4/)
    await expect(card(page, 'Config changes')).toContainText('exporters.otlphttp')
    await expect(page.getByRole('table', { name: 'Waves of role agent' })).toBeVisible()
    await expectAccessible(page, 'awaiting approval')
    await button(page, 'Approve').click()
    await expect(dialog).toContainText('the approval may not be independent')
    await dialog.getByLabel('Reason').fill('The vendor is vetted')
    await button(dialog, 'Approve').click()
    await expect(rolloutStatus(page)).toHaveText('completed')
  })

  await test.step('the certificate leads, and names its exception and approver', async () => {
    // The page must show the agent as the certificate recorded it, and not as it is now.
    await server.api(GovernanceService).removePin({ name: pin.name })
    const certificate = card(page, 'Certificate')
    await expect(main.getByRole('region').first()).toHaveAccessibleName('Certificate')
    await expect(certificate).toContainText('3 of 4 agents ran r2, with 1 exception')
    await expect(certificate).toContainText(/Approved by\s*reviewer/)
    await expect(certificate.getByRole('row', { name: `${PINNED} exception agent pinned` })).toBeVisible()
    await expect(card(page, 'Config changes')).toContainText('logs.vendor.example')
    await expect(card(page, 'Timeline')).toContainText(
      /Requested by.*r2 approved by reviewer.*The vendor is vetted.*Started.*Wave opened.*Completed/,
    )
    await expect(certificate).toContainText(/The approval may not be independent\s*reviewer and/)
    await expectAccessible(page, 'completed')
  })

  await test.step('a text search leads to the agents that use a component', async () => {
    await open(page, '/agents?text=otlphttp')
    await expect(main).toContainText(/agents use the exporter otlphttp/)
    await link(page, 'Search configs').click()
    await expect(page).toHaveURL(/has=exporter%3Aotlphttp/)
    await expect(link(page, 'agent-000000')).toBeVisible()
    await open(page, '/agents?selector=!processor.redaction')
    await expect(main).toContainText('No agent has the key processor.redaction')
  })

  await test.step('the keyboard reaches filters, rows and help', async () => {
    await page.keyboard.press('/')
    await expect(page.getByRole('combobox', { name: 'Selector' })).toBeFocused()
    for (const key of ['Escape', 'Tab']) await page.keyboard.press(key)
    await expect(button(page, 'Skip to the list')).toBeFocused()
    await page.keyboard.press('Enter')
    await expect(link(page, 'agent-000000')).toBeFocused()
    for (const key of ['ArrowDown', 'j', 'k', 'x']) await page.keyboard.press(key)
    await expect(page.getByRole('checkbox', { name: 'Select agent-000001' })).toBeChecked()
    await page.keyboard.press('Enter')
    await expect(heading(page, 'agent-000001')).toBeVisible()
    await expect(button(page, 'Retry')).toBeHidden()
    await button(page, 'More').press('Enter')
    await page.getByRole('menuitem', { name: 'Retry' }).press('Enter')
    await expect(dialog).toHaveAccessibleName('Retry agent-000001')
    await button(dialog, 'Cancel').press('Enter')
    await expect(dialog).toBeHidden()
    await page.keyboard.press('?')
    await expect(dialog).toHaveAccessibleName('Keyboard shortcuts')
    await page.keyboard.press('Escape')
    await expect(dialog).toBeHidden()
  })

  async function palette(text: string, option: RegExp) {
    await page.keyboard.press('Control+k')
    await dialog.getByRole('combobox').fill(text)
    await expect(dialog.getByRole('option').first()).toHaveText(option)
    await page.keyboard.press('Enter')
  }

  await test.step('the palette finds rollouts and commands', async () => {
    await palette(first, /^logs r1/)
    await expect(card(page, 'Certificate')).toContainText('All 4 agents ran r1')
    // Its member list was discarded when the next rollout started.
    await expect(card(page, 'Progress').getByRole('link')).toHaveCount(0)
    await palette('new family', /^New family/)
    await expect(page).toHaveURL('/families/_new')

    await apply(family({ exporter: 'debug/broken' }))
    await rollouts.startRollout({ family: 'logs', plan: 'quick' })
    await goTo(page, 'Overview')
    await palette('withdraw', /^Withdraw logs r2 → r3/)
    await expect(dialog).toHaveAccessibleName('Withdraw logs r2 → r3')
    await button(dialog, 'Cancel').click()
    await expect(dialog).toBeHidden()
    await act(page, 'Approve')
    await expect(rolloutStatus(page)).toHaveText('halted')
    await expect(card(page, 'Timeline')).toContainText('Gate failed')
  })

  await test.step('the overview lists each problem once', async () => {
    await server.api(CoverageService).setExpectation({ name: 'all', count: 5n })
    await page.goto('/')
    const attention = card(page, 'Needs attention')
    await expect(attention).toContainText('1 expected collector is missing')
    await expect(link(card(page, 'What runs?'), '1 expected collector missing')).toBeVisible()
    await expect(attention.locator('strong')).toHaveText([/is halted/, '1 agent has failed', /is missing/])
    await expect(card(page, 'Fleet map')).toContainText('In this group, 1 failed')
    const legend = await card(page, 'Fleet map').locator('.legend b').allTextContents()
    expect(legend.reduce((total, value) => total + Number(value), 0)).toBe(4)
  })

  await test.step("the audit log starts with operators' actions, names hosts and exports a verifiable file", async () => {
    await goTo(page, 'Audit')
    await expect(page.getByRole('row', { name: /reviewer.*The vendor is vetted/ })).toBeVisible()
    await expect(page.getByRole('cell', { name: /^(partition|agent|controller)$/ })).toHaveCount(0)
    await link(page, 'All events').click()
    await expect(link(page, 'agent/agent-000001').first()).toBeVisible()

    const download = page.waitForEvent('download')
    await act(page, 'Export')
    const file = info.outputPath('audit.jsonl')
    await (await download).saveAs(file)
    const checked = await start('muster', ['audit', 'check', file, '-o', 'json']).ended()
    const chains = JSON.parse(checked) as { group: string; problem: string }[]
    const groups = (await server.api(AdminService).listAudit({ limit: 1000 })).entries.map(({ group }) => group)
    expect(new Set(chains.filter(({ problem }) => problem === '').map(({ group }) => group))).toEqual(new Set(groups))
  })

  await test.step('a freeze recurs weekly in a named time zone', async () => {
    await palette('set freeze', /^Set freeze/)
    await dialog.getByLabel('Name').fill('weekend')
    await dialog.getByLabel('Reason').fill('Nobody is on call')
    await dialog.getByLabel('Repeats').selectOption('weekly')
    await dialog.getByLabel('Time zone').fill('Europe/Berlin')
    await button(dialog, 'Set freeze').click()
    await expect(page.getByRole('row', { name: /^weekend/ })).toContainText(
      'Every Fri 16:00 to Mon 08:00, Europe/Berlin',
    )
  })
})
