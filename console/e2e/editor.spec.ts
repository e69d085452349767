import { readFile } from 'node:fs/promises'
import { act, button, card, goTo, heading, typeManifest } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test('an edit does not overwrite a revision that was saved meanwhile', async ({ page, server }) => {
  await server.apply(family())
  await page.goto('/families/logs/edit')
  await typeManifest(page, family({ spec: 'approvals: many' }))
  await expect(button(card(page, 'Validation'), 'Line 6')).toBeVisible()
  await expect(button(page, 'Save')).toBeDisabled()

  await typeManifest(page, family({ exporter: 'debug/mine' }))
  await goTo(page, 'Agents')
  await button(page, 'Keep editing').click()

  await server.apply(family({ exporter: 'debug/theirs' }))
  await button(page, 'Save').click()
  const dialog = page.getByRole('dialog')
  await button(dialog, 'Save').click()
  await expect(dialog.getByRole('alert')).toBeVisible()
  await button(dialog, 'Cancel').click()

  await button(page, 'Save over it').click()
  await act(page, 'Save')
  await expect(heading(page, 'Revision r3')).toBeVisible()
})

test('editing a family that Git owns yields a patch', async ({ page, server }) => {
  await server.apply(family(), 'platform-git')
  await page.goto('/families/logs/edit')
  await typeManifest(page, family({ precedence: 250 }))
  const download = page.waitForEvent('download')
  await button(page, 'Download patch').click()
  expect(await readFile(await (await download).path(), 'utf8')).toMatch(/^\+\s+precedence: 250$/m)
})

test('a new plan does not replace one of the same name', async ({ page, server }) => {
  await server.apply(plan('my-plan'))
  await page.goto('/plans/_new')
  await button(page, 'Save').click()
  await button(page.getByRole('dialog'), 'Save').click()
  await expect(page.getByRole('alert')).toContainText('The plan my-plan already exists')
})
