import type { Page } from '@playwright/test'
import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, signIn } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

const TENANTS = `      tenants:
        every: 1s
        plan: quick
        grants: {orders: {namespaces: [orders]}, payments: {namespaces: [payments]}}
`

/** Fills in the recipe `drop-text`, and leaves its preview open. */
async function previewDrop(page: Page, fields: Record<string, string>) {
  const dialog = page.getByRole('dialog')
  await button(page, 'Add step').click()
  await dialog.getByRole('radio', { name: 'Drop logs by text' }).check()
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value)
  await button(dialog, 'Preview').click()
  await expect(page.getByRole('group', { name: 'Changes to the manifest' })).toContainText(fields.Text ?? '')
}

test('a team adds a step to shared collectors, sees it become live, and undoes it', async ({ page, server }) => {
  const [main, dialog] = [page.getByRole('main'), page.getByRole('dialog')]
  const row = (table: string, name: RegExp) => card(page, table).getByRole('row', { name })
  await server.simulate({ agent: 3 })
  await server.apply([plan('quick'), family({ spec: 'telemetry: {interval: 1s}' }) + TENANTS].join('---\n'))
  await server.rollOut('logs', 'quick')
  const team = await server.api(AdminService).createToken({ name: 'olga', kind: 'operator', teamRole: 'editor@orders' })

  await page.goto('/')
  await signIn(page, team.secret)
  await expect(page.getByRole('row', { name: /^orders unused orders logs orders/ })).toBeVisible()
  await expect(main).not.toContainText('payments')
  await link(main, 'orders').click()
  await expect(card(page, 'Steps')).toContainText('No steps')

  await previewDrop(page, { Text: '/healthz' })
  await button(dialog, 'Add step').click()
  await expect(row('Steps', /^noise live drop-text.*\/healthz [1-9]/)).toBeVisible()
  await expect(row('Versions', /^r1 live noise olga/)).toBeVisible()
  await expect(row('Balance', /^logs [1-9]/)).toBeVisible()
  await expect(card(page, 'Details').getByRole('link')).toHaveCount(0)
  await loadAxe(page)
  await expectAccessible(page, 'a tenant')

  await previewDrop(page, { Text: '/readyz', 'Step name': 'noise' })
  await expect(button(dialog, 'Replace step')).toBeVisible()
  await button(dialog, 'Cancel').click()

  await act(page, 'Undo')
  await expect(row('Versions', /^r1 not running/)).toBeVisible()
  await expect(card(page, 'Steps')).toContainText('No steps')
  await expect(button(page, 'Start r1')).toBeVisible()
  await expect(row('Versions', /^r2/)).toHaveCount(0)

  await goTo(page, 'Flows')
  await link(main, 'Volume').click()
  await page.getByLabel('Period').selectOption('30')
  await page.reload()
  await expect(page.getByLabel('Period')).toHaveValue('30')
  await expect(heading(page, 'Volume by team')).toBeVisible()

  await button(page, 'Sign out').click()
  await page.waitForURL('/')
  await signIn(page, server.adminToken)
  await goTo(page, 'Rollouts')
  await page
    .getByRole('row', { name: /for team orders/ })
    .last()
    .getByRole('link')
    .click()
  await expect(main).toContainText('Carries the tenant changes of team orders')
})
