import { act, button, card, goTo, heading, link, rolloutStatus, signIn, typeManifest } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

test('an editor and an approver roll out redaction, from the catalog to the audit log', async ({ page, server }) => {
  await server.simulate({ gateway: 2, agent: 6 })
  await server.apply(plan('reviewed', '{size: 1, gate: {checks: [converged, healthy, {person: security}]}}'))
  await page.goto('/agents')
  await signIn(page, await server.operatorToken('editor'))

  await test.step('select agents with completion', async () => {
    await expect(heading(page, '8 agents')).toBeVisible()
    await page.getByRole('combobox', { name: 'Selector' }).fill('rol')
    await page.getByRole('option', { name: /^role/ }).click()
    await page.getByRole('option', { name: /^agent/ }).click()
    await expect(heading(page, '6 agents')).toBeVisible()
    await expect(page).toHaveURL(/selector=role\+%3D\+agent/)
  })

  await test.step('write the family, with errors shown at their line', async () => {
    await link(page, 'Change these agents').click()
    await expect(link(card(page, 'Matching agents'), '6 agents')).toBeVisible()
    const spec = 'approvals: 1\n  policies: [{require: {pipeline: logs, processor: redaction}}]'
    const unredacted = family({ name: 'pii', spec })
    await typeManifest(page, unredacted)
    const line = unredacted.split('\n').findIndex((text) => text.includes('processors: [batch]')) + 1
    await expect(button(card(page, 'Validation'), `Line ${line}`)).toBeVisible()
    await expect(card(page, 'Validation')).toContainText('redaction')

    await typeManifest(page, family({ name: 'pii', spec, processors: 'redaction, batch' }))
    await expect(card(page, 'Validation')).toContainText('No problems found')
    await act(page, 'Save', { Note: 'Redact card numbers' })
  })

  await test.step('preview and start', async () => {
    await button(page, 'Preview r1').click()
    await expect(card(page, 'Config changes')).toContainText('redaction')
    const first = page.url()
    await page.getByLabel('Plan', { exact: true }).selectOption('reviewed')
    await expect(page).not.toHaveURL(first)
    await expect(card(page, 'Role agent')).toContainText('manual: security')
    await expect(card(page, 'Role agent')).toContainText('only local config files')
    await expect(page.locator('.notice').filter({ hasText: 'baseline' })).toHaveCount(0)
    await act(page, 'Start rollout')
    await expect(rolloutStatus(page)).toHaveText('awaiting approval')
    await expect(button(page, 'Approve')).toBeDisabled()
  })

  await test.step('approve, pass the manual check and converge', async () => {
    await button(page, 'Sign out').click()
    await page.waitForURL('/')
    await signIn(page, await server.operatorToken('approver'))
    await card(page, 'Needs attention')
      .getByRole('link', { name: /pii r1 is awaiting approval/ })
      .click()
    await act(page, 'Approve', { Reason: 'Checked the pattern' })
    await act(page, 'Promote for security', { Reason: 'No card numbers on the canary' })
    await expect(rolloutStatus(page)).toHaveText('completed')
    await expect(page.getByRole('img', { name: /^6 of 6 agents converged/ })).toBeVisible()
  })

  await test.step('find the processor on an agent', async () => {
    await link(card(page, 'Progress'), '6 converged').click()
    await page
      .getByRole('link', { name: /^agent-/ })
      .first()
      .click()
    await expect(page.getByRole('group', { name: 'processor redaction' })).not.toHaveAttribute('data-tone')
  })

  await test.step('read and verify the audit log', async () => {
    await goTo(page, 'Audit')
    await page.getByLabel('Actor').fill('approver')
    await page.getByLabel('Actor').press('Enter')
    await expect(page.getByRole('row', { name: /approver.*Checked the pattern/ })).toBeVisible()
    await button(page, 'Verify').click()
    await expect(page.getByText('The audit log is intact')).toBeVisible()
  })
})
