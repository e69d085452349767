import { readFile } from 'node:fs/promises'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { button, card, goTo, heading, link } from './support/console'
import { reportOnce } from './support/opamp'
import { OFTEN } from './support/server'
import { expect, test } from './support/test'

const MARKUP = '<img src=x data-injected>'
const ERROR = '<b data-injected>failed</b>'
const FORMULA = '=SUM(1,2)&"x"'
const SELECTOR_SYNTAX = 'a", env != *\\'

test('markup, formulas and selector syntax from an agent stay text', async ({ page, server }) => {
  await reportOnce(server.opampUrl, { 'host.name': MARKUP, team: FORMULA, zone: SELECTOR_SYNTAX }, ERROR)
  await reportOnce(server.opampUrl, { 'host.name': 'plain', zone: 'a' }, '\x1b[31mno\x1b[0m \u202eroute')
  await expect.poll(async () => (await server.api(AgentService).getFleetSummary({})).agents, OFTEN).toBe(2n)
  const injected = page.locator('[data-injected]')

  const response = await page.goto('/')
  expect(response?.headers()['content-security-policy']).toContain("script-src 'self';")
  await expect(card(page, 'Most frequent errors')).toContainText(ERROR)
  await expect(card(page, 'Most frequent errors')).toContainText('no \\u202eroute')
  await expect(injected).toHaveCount(0)

  await link(card(page, 'Fleet map'), SELECTOR_SYNTAX).click()
  await expect(heading(page, '1 agent')).toBeVisible()
  await link(page, MARKUP).click()
  await expect(heading(page, MARKUP)).toBeVisible()
  await expect(page.getByRole('alert').filter({ hasText: ERROR })).toBeVisible()
  await expect(link(page, FORMULA)).toBeVisible()
  await expect(injected).toHaveCount(0)

  await goTo(page, 'Agents')
  await button(page, 'Columns').click()
  await page.getByRole('checkbox', { name: 'team' }).click()
  await page.keyboard.press('Escape')
  await expect(page.getByRole('cell', { name: FORMULA })).toBeVisible()
  await expect(injected).toHaveCount(0)

  const download = page.waitForEvent('download')
  await button(page, 'Export CSV').click()
  const csv = await readFile(await (await download).path(), 'utf8')
  expect(csv).toContain(`"${MARKUP}","'=SUM(1,2)&""x""",`)
  expect(csv.trimEnd().split('\r\n')).toHaveLength(3)
})
