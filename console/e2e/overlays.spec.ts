import { readFile } from 'node:fs/promises'
import { act, button, card, goTo, heading, link, rolloutStatus, signIn, typeManifest } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

const SHIPPED = new URL('../../deploy/overlays/mask-emails.yaml', import.meta.url)

test('one overlay takes two families from a violation to a certificate', async ({ page, server }) => {
  await server.simulate({ gateway: 1, agent: 3 })
  await server.apply(
    [
      plan('quick'),
      plan('reviewed', '{size: 1, gate: {checks: [converged, {person: security}]}}'),
      family(),
      family({ name: 'edge', role: 'gateway', precedence: 200 }),
    ].join('---\n'),
  )
  await Promise.all([server.rollOut('logs', 'quick'), server.rollOut('edge', 'quick')])
  await page.goto('/compliance')
  await signIn(page, await server.operatorToken('editor'))
  const facets = page.getByRole('complementary', { name: 'Facets' })
  const unredacted = (agents: number) => facets.getByRole('link', { name: `Emails not masked ${agents}` })
  const row = (name: RegExp) => card(page, 'Families').getByRole('row', { name })

  await test.step('find', async () => {
    await link(page, 'New policy').click()
    await expect(card(page, 'Validation')).toContainText('No problems found')
    await act(page, 'Save')
    await expect(card(page, 'Violations').getByRole('row', { name: /policy\/masks-email/ })).toHaveCount(4)
    await goTo(page, 'Agents')
    await unredacted(4).click()
  })

  await test.step('fix', async () => {
    await link(page, 'Fix with an overlay').click()
    await expect(page.getByRole('textbox', { name: 'Manifest' })).toContainText('sensitive:')
    // The overlay that was released before `sensitive` meets the policy too.
    await typeManifest(page, (await readFile(SHIPPED, 'utf8')).replace('\nspec:\n', '\nspec:\n  approvals: 1\n'))
    await expect(button(page, 'Save')).toBeEnabled()
    await act(page, 'Save', { Note: 'Audit finding' })
    await button(page, 'Preview r1').click()
    await expect(heading(page, 'Preview of r1')).toBeVisible()
    const first = page.url()
    await page.getByLabel('Plan', { exact: true }).selectOption('reviewed')
    await expect(page).not.toHaveURL(first)
    await row(/logs/).getByText('Role agent').click()
    await expect(row(/logs/)).toContainText('redaction/mask-emails')
    await expect(card(page, 'Leak tests')).toContainText('not tested')
    await act(page, 'Start rollout')
    await expect(rolloutStatus(page)).toHaveText('awaiting approval')
  })

  await test.step('approve', async () => {
    await button(page, 'Sign out').click()
    await page.waitForURL('/')
    await signIn(page, await server.operatorToken('approver'))
    await card(page, 'Needs attention')
      .getByRole('link', { name: /overlay\/mask-emails r1 is awaiting approval/ })
      .click()
    await link(page, 'Show the overlay').click()
    await expect(heading(page, 'Revision r1')).toBeVisible()
    await act(page, 'Approve', { Reason: 'Checked the pattern' })
  })

  await test.step("watch the stages, and pass each family's manual check", async () => {
    for (const waiting of [1, 0]) {
      await expect(card(page, 'Progress')).toContainText(`${1 - waiting} of 2 families done`)
      await expect(row(/pending/)).toHaveCount(waiting)
      await link(row(/running/), 'Show waves').click()
      await expect(page.getByText('Part of the overlay rollout')).toBeVisible()
      await expect(button(page, 'Halt')).toBeEnabled()
      await expect(page.getByRole('button', { name: /^(Pause|Resume|Undo)$/ })).toHaveCount(0)
      await act(page, 'Promote for security', { Reason: 'No addresses arrive' })
      await page.goBack()
    }
    await expect(rolloutStatus(page)).toHaveText('completed')
    await expect(card(page, 'Delivered to')).toContainText('2 of 2')
  })

  await test.step('download the certificate', async () => {
    const download = page.waitForEvent('download')
    await button(card(page, 'Certificate'), 'Download HTML').click()
    const certificate = await readFile(await (await download).path(), 'utf8')
    for (const text of ['mask-emails', 'edge', 'not tested']) expect(certificate.toLowerCase()).toContain(text)
  })

  await test.step('see the overlay in a family, and no gap left', async () => {
    await link(card(page, 'Delivered to'), 'logs').click()
    await expect(page.getByRole('group', { name: 'processor redaction/mask-emails' })).toContainText('overlay')
    await link(page, 'YAML').click()
    await expect(card(page, 'Role agent')).toContainText('generated from the overlays mask-emails r1')
    await goTo(page, 'Protection', 'Compliance')
    await expect(card(page, 'Violations')).toContainText('No violations')
    await expect(page.getByRole('main')).toContainText('can show 100% while a certificate lists')
    await goTo(page, 'Overview')
    await expect(link(card(page, 'Is it protected?'), '4 compliant now')).toBeVisible()
    await goTo(page, 'Agents')
    await expect(unredacted(0)).toBeVisible()
  })
})

test('an overlay of patterns shows what it generated on request', async ({ page, server }) => {
  await server.apply(await readFile(new URL('personal-data.yaml', SHIPPED), 'utf8'))
  await page.goto('/overlays')
  await signIn(page, await server.operatorToken('viewer'))
  await link(page, 'personal-data').click()
  await expect(page.getByRole('textbox', { name: 'Overlay manifest' })).toContainText('sensitive:')
  await page.getByText('Generated components and tests').click()
  await expect(page.getByRole('textbox', { name: 'Generated manifest' })).toContainText('forward/muster.count')
})
