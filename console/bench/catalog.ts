// Times are taken inside the page, so that they exclude Playwright's own round trips.
import type { Browser, Page } from '@playwright/test'
import { LAPTOP } from '../e2e/support/browser'
import type { AgentFilter } from '../src/paths'

const TIMEOUT_MS = 60_000
const WINDOW_MS = 3000
const SELECTOR = 'env = production, region in (eu-west-1, us-east-1)'
const TEXT = 'gateway-'

interface Fleet {
  url: string
  family: string
  agents: number
  count: (filter: AgentFilter) => Promise<number>
}

interface Shown {
  /** Since the start of navigation. */
  atMs: number
  total: number
}

declare global {
  interface Window {
    /** Resolves once rows are painted under a total other than `previous`. */
    rowsShown: (previous?: number) => Promise<Shown>
  }
}

/** Runs in the page, so it can use nothing from this module. */
function installProbe(timeoutMs: number) {
  window.rowsShown = (previous) =>
    new Promise((resolve, reject) => {
      setTimeout(() => reject(new Error('The catalog showed no new rows.')), timeoutMs)
      const check = () => {
        const card = document.querySelector('table[aria-label="Agents"] tbody tr')?.closest('.card')
        const total = Number(card?.querySelector('h2')?.textContent.replace(/\D/g, ''))
        if (!total || total === previous) requestAnimationFrame(check)
        // A task queued from an animation frame runs after that frame's layout and paint.
        else setTimeout(() => resolve({ atMs: performance.now(), total }))
      }
      requestAnimationFrame(check)
    })
}

/** Runs in the page. React restores a controlled input that it does not handle, so the text stays only if it does. */
async function usable(): Promise<Shown> {
  const { total } = await window.rowsShown()
  const input = document.querySelector<HTMLInputElement>('input[aria-label="Search"]')
  if (!input) throw new Error('The catalog has no search field.')
  input.focus()
  input.setRangeText('a')
  input.dispatchEvent(new InputEvent('input', { bubbles: true }))
  await new Promise((done) => setTimeout(done))
  if (input.value !== 'a') throw new Error('The search field did not accept input.')
  return { atMs: performance.now(), total }
}

async function settle(page: Page) {
  await page.getByRole('status', { name: 'Loading' }).first().waitFor({ state: 'hidden' })
  // Playwright's `networkidle` fires only once for each navigation. This pause stands for a user who reads the page.
  await page.waitForTimeout(300)
}

async function expectTotal(fleet: Fleet, filter: AgentFilter, shown: number) {
  const expected = await fleet.count(filter)
  if (shown !== expected)
    throw new Error(`The catalog shows ${shown} agents for ${JSON.stringify(filter)}, not ${expected}.`)
}

/** From the key press or click that `submit` makes until the matching rows are shown. Clears the filter afterwards. */
async function timeFilter(page: Page, fleet: Fleet, filter: AgentFilter, submit: () => Promise<void>) {
  await settle(page)
  const pending = await page.evaluateHandle((all) => {
    const submitted = new Promise<number>((resolve) => {
      for (const type of ['keydown', 'click'])
        addEventListener(type, (event) => resolve(event.timeStamp), { capture: true, once: true })
    })
    return { result: Promise.all([submitted, window.rowsShown(all)]) }
  }, fleet.agents)
  await submit()
  const [submittedMs, { atMs, total }] = await pending.evaluate(({ result }) => result)
  await expectTotal(fleet, filter, total)

  await page.getByRole('link', { name: 'Clear', exact: true }).click()
  await page.evaluate((previous) => window.rowsShown(previous), total)
  return atMs - submittedMs
}

/** Opens the catalog with an empty cache, then filters it in three ways. All results are in milliseconds. */
export async function measureCatalog(browser: Browser, fleet: Fleet) {
  const page = await browser.newPage({ viewport: LAPTOP })
  try {
    page.setDefaultTimeout(TIMEOUT_MS)
    await page.addInitScript(installProbe, TIMEOUT_MS)
    // A new page is a new window, whose own interface takes Chromium about a second of CPU. A user's window is already open.
    await page.waitForTimeout(WINDOW_MS)
    await page.goto(`${fleet.url}/agents`, { waitUntil: 'commit' })
    const loaded = await page.evaluate(usable)
    await expectTotal(fleet, {}, loaded.total)

    const searchField = page.getByRole('searchbox', { name: 'Search' })
    await searchField.fill(TEXT)
    const text = await timeFilter(page, fleet, { text: TEXT }, () => page.keyboard.press('Enter'))

    await page.getByRole('combobox', { name: 'Selector' }).fill(SELECTOR)
    const selector = await timeFilter(page, fleet, { selector: SELECTOR }, () => page.keyboard.press('Enter'))

    const link = page.getByRole('complementary', { name: 'Facets' }).getByRole('link', { name: fleet.family })
    const facet = await timeFilter(page, fleet, { family: fleet.family }, () => link.click())
    return { usable: loaded.atMs, text, selector, facet }
  } finally {
    await page.close()
  }
}
