import { readFile } from 'node:fs/promises'
import type { Page } from '@playwright/test'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, rolloutStatus, signIn } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

const notice = (page: Page, tone: string) => page.getByRole('main').locator(`.notice[data-tone=${tone}]`)

async function rollOut(page: Page, revision: string) {
  await expect(heading(page, `Preview of ${revision}`)).toBeVisible()
  const first = page.url()
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
  await expect(page).not.toHaveURL(first)
  await expect(notice(page, 'muted').filter({ hasText: 'engine costs' })).toBeVisible()
  await act(page, 'Start rollout')
  await expect(rolloutStatus(page)).toHaveText('completed', { timeout: 60_000 })
}

test('one page leads from where data leaks to a chart that falls to zero', async ({ page, server }) => {
  await server.simulate({ gateway: 1, agent: 1 }, 'agents: [{role: agent, does: [sensitive_data]}]')
  const logs = {
    spec: 'telemetry: {interval: 1s}',
    exporter: 'otlp',
    exporterSettings: '{endpoint: "backend.test:4317"}',
  }
  const edge = { ...logs, name: 'edge', role: 'gateway', precedence: 200 }
  await server.apply([plan('quick'), family(logs), family(edge)].join('---\n'))
  await Promise.all([server.rollOut('logs', 'quick'), server.rollOut('edge', 'quick')])
  await page.goto('/leaks')
  await signIn(page, await server.operatorToken('editor'))
  await expect(page.getByRole('main')).toContainText('Nothing is counted yet')
  await expect(button(page, 'Mask sensitive data')).toBeEnabled()
  await act(page, 'Find sensitive data')
  await rollOut(page, 'r1')
  await goTo(page, 'Agents')
  await expect(link(page, 'Emails not masked 2')).toBeVisible()

  await goTo(page, 'Protection')
  const row = (name: RegExp) => card(page, 'Families').getByRole('row', { name })
  await expect(row(/^logs/)).toContainText('email in logs')
  await expect(row(/^edge/)).toContainText('1 clean')
  await expect(notice(page, 'info')).toContainText('Found: ')
  await loadAxe(page)
  await expectAccessible(page, 'leaks')
  await act(page, 'Mask')
  await expect(page.getByText('+ sensitive.action: mask')).toBeInViewport()
  await expect(page.getByRole('main')).not.toContainText('muster.count')
  await rollOut(page, 'r2')
  await expect(card(page, 'Certificate')).toContainText('Protected: 2 collectors')
  await expect(notice(page, 'warn')).toHaveCount(0)
  await goTo(page, 'Overview')
  await expect(card(page, 'Is it protected?')).toContainText('Protected: 2 collectors')
  await expect(page.locator('.answer[data-tone=ok]')).toHaveCount(4)
  await page.route('**/GetStatus', (route) => route.abort())
  await expect(card(page, 'Is it protected?')).toHaveAttribute('data-tone', 'warn')
  await expect(card(page, 'Is it protected?')).not.toContainText('Protected:')
  await page.unrouteAll()
  await goTo(page, 'Agents')
  await expect(link(page, 'Emails not masked 0')).toBeVisible()
  await page.getByRole('row').nth(1).getByRole('link').first().click()
  await link(page, 'Config').click()
  await expect(card(page, 'Delivered').getByRole('textbox')).toHaveCount(1)
  // The viewer renders only the lines in sight.
  async function findInEffective(text: string) {
    const config = page.getByRole('textbox', { name: /^Effective config/ }).first()
    await config.press('ControlOrMeta+f')
    await page.keyboard.type(`${text}\n`)
    await expect(config).toContainText(text)
  }
  await findInEffective('lines folded')
  await button(page, 'Show them').click()
  await findInEffective('log_statements')

  await goTo(page, 'Protection')
  await expect(row(/^logs/)).toContainText('1 clean')
  await expect(page.getByRole('img', { name: /peaked at (?!0%).*, and is now 0%/ })).toBeVisible()
  await expect(button(page, 'Mask')).toHaveCount(0)
  await expect(notice(page, 'ok')).toContainText(/Protected: 2 collectors, no match in [\d,]+ records since/)
  await expect(page.locator('.rollout-mark')).toHaveCount(2)

  await page.getByLabel('Period').selectOption('last year')
  await expect(card(page, 'Gaps')).toContainText('The overlay did not exist')
  await expect(notice(page, 'ok')).toHaveCount(0)
  await expect(page.locator('.chart .gap').first()).toBeVisible()
  const [saved] = await Promise.all([page.waitForEvent('download'), button(page, 'Download Certificate').click()])
  const certificate = await page.context().newPage()
  await certificate.setContent(await readFile(await saved.path(), 'utf8'))
  for (const answer of [/^Covered/, 'Allowed', 'Approval', 'Counted', 'Leaked'])
    await expect(certificate.getByRole('term').filter({ hasText: answer })).toBeInViewport()

  await page.getByLabel('Period').selectOption('between dates')
  await page.getByLabel('From (UTC)').fill('2020-01-01T07:22:52')
  await page.getByLabel('Until (UTC)').fill('2020-01-01T07:22:51')
  await expect(page.getByRole('main')).toContainText('ends before it begins')
  await page.goto('/leaks?period=dates&first=2020-01-01&last=2020-01-31')
  await expect(page.getByLabel('Until (UTC)')).toHaveValue(/^2020-02-01T00:00/)
  await expect(card(page, 'Scope')).toContainText('from 2020-01-01 00:00:00 UTC to 2020-02-01 00:00:00 UTC')
})

test('a leak leads every page in red, and names its agent', async ({ page, server }) => {
  await server.simulate({ agent: 1 }, 'agents: [{role: agent, does: [unmaskable_data]}]')
  await server.apply([plan('quick'), family({ spec: 'telemetry: {interval: 1s}' })].join('---\n'))
  await server.rollOut('logs', 'quick')
  await server.apply(await readFile(new URL('../../deploy/overlays/personal-data.yaml', import.meta.url), 'utf8'))
  await page.goto('/overlays/personal-data')
  await signIn(page, await server.operatorToken('editor'))
  await button(page, 'Preview r1').click()
  await rollOut(page, 'r1')
  await expect(card(page, 'Certificate').locator('.figure[data-tone=bad]')).toContainText('Exposed: ')
  const exposed = /Exposed: [\d,]+ records? leaked on 1 collector/
  await goTo(page, 'Overview')
  await expect(card(page, 'Is it protected?')).toHaveAttribute('data-tone', 'bad')
  await card(page, 'Is it protected?').getByRole('link', { name: exposed }).click()
  await expect(notice(page, 'bad')).toContainText(exposed)
  await expect(card(page, 'Agents that are not clean').getByRole('row', { name: /leaking/ })).toBeInViewport()
  await expect(page.getByRole('main').locator('[data-tone=ok]')).toHaveCount(0)
  await loadAxe(page)
  await expectAccessible(page, 'a leak')

  await expect(card(page, 'Incidents')).toContainText('Matches left despite masking')
  await act(page, 'Explain', { Explanation: '<b>SEC-7</b>' })
  await expect(card(page, 'Incidents')).toContainText('<b>SEC-7</b>')
  await expect(notice(page, 'bad')).toContainText(exposed)
})
