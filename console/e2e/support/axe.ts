import { expect, type Page } from '@playwright/test'
import axe from 'axe-core'
import { heading } from './console'

declare global {
  interface Window {
    axe: typeof axe
  }
}

const OPTIONS: Record<'light' | 'dark', axe.RunOptions> = {
  light: { resultTypes: ['violations'] },
  // The themes differ only in colour.
  dark: { resultTypes: ['violations'], runOnly: ['color-contrast', 'link-in-text-block'] },
}

/** Navigates without loading the application and axe again, which would take most of the test's time. */
export async function open(page: Page, path: string) {
  const push = (url: string) => {
    history.pushState(null, '', url)
    dispatchEvent(new PopStateEvent('popstate'))
  }
  // Going through an empty page ensures that no text of the previous one is taken for the next.
  await page.evaluate(push, '/nowhere')
  await expect(heading(page, 'Page not found')).toBeVisible()
  await page.evaluate(push, path)
}

export async function expectAccessible(page: Page, name: string) {
  await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    const { violations } = await page.evaluate((options) => window.axe.run(options), OPTIONS[colorScheme])
    const serious = violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}\n${failureSummary}`))
    expect.soft(serious, `${name}, ${colorScheme}`).toEqual([])
  }
}

export const loadAxe = (page: Page) => page.evaluate(axe.source)
