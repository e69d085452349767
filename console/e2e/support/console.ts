import { expect, type Locator, type Page } from '@playwright/test'

export const button = (scope: Page | Locator, name: string) => scope.getByRole('button', { name, exact: true })
export const link = (scope: Page | Locator, name: string) => scope.getByRole('link', { name, exact: true })
export const heading = (page: Page, name: string) => page.getByRole('heading', { name, exact: true })
export const card = (page: Page, name: string) => page.getByRole('region', { name, exact: true })
export const rolloutStatus = (page: Page) => page.getByRole('status', { name: 'Rollout status' })

export const menu = (page: Page) => page.getByRole('navigation', { name: 'Main' })
export const tabs = (page: Page) => page.getByRole('navigation', { name: 'Pages' })

/** Opens a menu entry, and then one of its tabs. */
export async function goTo(page: Page, entry: string, tab?: string) {
  await link(menu(page), entry).click()
  if (tab) await link(tabs(page), tab).click()
}

export async function signIn(page: Page, token: string) {
  await page.getByLabel('Operator token').fill(token)
  await button(page, 'Sign in').click()
  await expect(button(page, 'Sign out')).toBeVisible()
}

/** Opens an action's dialog, fills in its fields by label, and confirms. */
export async function act(page: Page, name: string, fields: Record<string, string> = {}) {
  await button(page, name).click()
  const dialog = page.getByRole('dialog')
  for (const [label, value] of Object.entries(fields)) {
    const field = dialog.getByLabel(label, { exact: true })
    const isSelect = await field.evaluate((element) => element instanceof HTMLSelectElement)
    await (isSelect ? field.selectOption(value) : field.fill(value))
  }
  await button(dialog, name).click()
  await expect(dialog).toBeHidden()
}

export async function typeManifest(page: Page, text: string) {
  await page.getByRole('textbox', { name: 'Manifest' }).press('ControlOrMeta+a')
  await page.keyboard.insertText(text)
}
