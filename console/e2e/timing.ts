// Times the pages of a running server for the benchmark `interfaces`, which sets these variables.
import { readFile, writeFile } from 'node:fs/promises'
import { expect, test, type Page } from '@playwright/test'
import { signIn } from './support/console'

const { TIMING_ORIGIN = '', TIMING_TOKEN_FILE = '', TIMING_PATHS = '[]', TIMING_RESULTS = '' } = process.env

/** A page can load in several steps, so it is complete once it has shown no placeholder for this long. */
const SETTLED_MS = 150

/** Milliseconds from the start of the navigation until the last placeholder has gone. */
function loadedAt(page: Page): Promise<number> {
  return page.evaluate(async (settledMs) => {
    let loading = performance.now()
    while (performance.now() < loading + settledMs) {
      const isLoading = !document.querySelector('main h1') || document.querySelector('[aria-label="Loading"]')
      if (isLoading) loading = performance.now()
      await new Promise(requestAnimationFrame)
    }
    return loading
  }, SETTLED_MS)
}

test('timing', async ({ page }) => {
  await page.goto(TIMING_ORIGIN)
  await signIn(page, (await readFile(TIMING_TOKEN_FILE, 'utf8')).trim())

  const times: Record<string, number[]> = {}
  for (const path of JSON.parse(TIMING_PATHS) as string[]) {
    await page.goto(TIMING_ORIGIN + path, { waitUntil: 'commit' })
    times[path] = [...(times[path] ?? []), await loadedAt(page)]
    await expect(page.getByRole('main')).not.toContainText('Page not found')
  }

  await writeFile(TIMING_RESULTS, JSON.stringify(times))
})
