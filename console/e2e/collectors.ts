// The live pipeline and the chart, with real collectors that export as often as the shipped files say.
import type { Page } from '@playwright/test'
import { UsageService } from '../src/gen/muster/v1/usage_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { button, card, link, rolloutStatus } from './support/console'
import { startBackend, startHost } from './support/host'
import { plan } from './support/manifests'
import type { Server } from './support/server'
import { expect, test as base } from './support/test'

const MINUTES = { timeout: 240_000 }

const family = (backend: string) => `apiVersion: muster/v1
kind: Family
metadata: {name: shop}
spec:
  precedence: 100
  telemetry: {interval: 10s, errors: true}
  roles:
    - name: agent
      selector: role = agent
      config: |
        receivers:
          file_log/web: {include: ["\${env:LOG_DIR}/web.log"]}
          file_log/orders:
            include: ["\${env:LOG_DIR}/orders.log"]
            operators: [{type: json_parser, on_error: drop}]
        exporters:
          otlp_http: {endpoint: "${backend}", encoding: json, compression: none}
        service:
          telemetry:
            metrics:
              readers: [{pull: {exporter: {prometheus: {host: 127.0.0.1, port: "\${env:METRICS_PORT}"}}}}]
          pipelines:
            logs: {receivers: [file_log/web, file_log/orders], exporters: [otlp_http]}
`

interface Shop {
  /** What the applications write, five times a second on each host. */
  lines: { 'web.log': string[]; 'orders.log': string[] }
  arrived: () => number
}

const times = (count: number, line: string) => Array<string>(count).fill(line)

const TRAFFIC = {
  'web.log': [...times(12, 'GET /healthz'), ...times(4, 'GET /cart')],
  'orders.log': times(4, '{"order": 7}'),
}
const SILENCE = { 'web.log': [], 'orders.log': [] }

const sentRates = async (server: Server) =>
  (await server.api(UsageService).getThroughput({ family: 'shop' })).points.map(
    ({ throughput }) => throughput?.sent ?? 0,
  )

/** Two hosts that run `shop` and are measured. */
const test = base.extend<{ shop: Shop; firstLines: Shop['lines'] }>({
  firstLines: [TRAFFIC, { option: true }],

  shop: async ({ server, firstLines }, use) => {
    const backend = await startBackend()
    const shop: Shop = { lines: firstLines, arrived: backend.records }
    const hosts = []
    try {
      for (const name of ['vm-1', 'vm-2']) hosts.push(await startHost(server, name, () => shop.lines))
      await server.apply(`${plan('quick')}---\n${family(backend.url)}`)
      await server.rollOut('shop', 'quick', MINUTES)
      await expect.poll(() => sentRates(server), MINUTES).not.toEqual([])
      await use(shop)
    } finally {
      await Promise.all(hosts.map((host) => host.stop()))
      backend.stop()
    }
  },
})

test.use({ agentInterval: '30s' })
test.describe.configure({ mode: 'parallel', timeout: 600_000 })

const box = (page: Page, name: string) => card(page, 'Role agent').getByRole('group', { name, exact: true })

test('one click leads from the overview to a broken source and its error', async ({ page, server, shop }) => {
  await expect
    .poll(async () => (await sentRates(server)).filter((sent) => sent > 150).length, MINUTES)
    .toBeGreaterThan(3)

  // A release of the application changes its format, and the receiver can no longer parse it.
  shop.lines = { ...TRAFFIC, 'orders.log': times(4, 'order=7') }
  await page.goto('/')
  await link(card(page, 'Is data flowing?'), '2 agents with a stopped source in shop').click(MINUTES)

  await expect(box(page, 'receiver file_log/orders')).toContainText(
    /source stopped on 2.*0\/s accepted.*failed to (process|emit)/is,
  )
  await expect(box(page, 'receiver file_log/web')).not.toHaveAttribute('data-tone')
  await loadAxe(page)
  await expectAccessible(page, 'a broken source')
})

async function confirm(page: Page) {
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
  await button(page.getByRole('dialog'), 'Preview').click()
  await button(page, 'Start rollout').click()
  await expect(rolloutStatus(page)).toHaveText('completed', MINUTES)
}

async function addFilter(page: Page, name: string, text: string) {
  await page.goto('/families/shop')
  await button(page, 'Add filter').click()
  await page.locator('input[value=drop-text]').click()
  await page.locator('[name="answer.text"]').fill(text)
  await page.getByLabel('Name', { exact: true }).fill(name)
  await confirm(page)
}

test.describe('from the first record on', () => {
  test.use({ firstLines: SILENCE })

  test('the chart shows the rollout before a fall, and its totals are those of the backend', async ({
    page,
    server,
    shop,
  }) => {
    const reaches = (least: number, most: number) =>
      expect
        .poll(async () => (await sentRates(server)).slice(-2).every((sent) => least <= sent && sent <= most), MINUTES)
        .toBe(true)

    shop.lines = TRAFFIC
    await reaches(180, 220)
    await addFilter(page, 'probes', '/healthz')
    const change = page.url()
    await reaches(70, 90)

    // The newest flag to the left of the fall is the filter's.
    await page.goto('/')
    const chart = card(page, 'Throughput')
    const flag = chart.getByRole('link', { name: /^shop r2, started/ })
    const [plot, marker] = [await chart.getByRole('img').boundingBox(), await flag.boundingBox()]
    await page.mouse.move((marker?.x ?? 0) - 4, (plot?.y ?? 0) + 60)
    await expect(chart).toContainText(/Sent (1[89]|2[01])\d\/s/)
    await page.mouse.move(0, 0)
    await expect(chart).toContainText(/Sent [78][\d.]+\/s/)
    await flag.click()
    await expect(page).toHaveURL(change)

    // A later change does not keep the first filter in place.
    await addFilter(page, 'bots', 'crawler')
    await page.goto('/families/shop')
    await expect(box(page, 'processor filter/probes')).toContainText(/removes 1\d\d\/s of/)
    await button(page, 'Remove filter/probes').click()
    await confirm(page)
    await reaches(180, 220)
    await page.goto('/families/shop')
    await expect(box(page, 'processor filter/bots')).toBeVisible()
    await expect(box(page, 'processor filter/probes')).toHaveCount(0)

    shop.lines = SILENCE
    await reaches(0, 0)
    const charted = (await sentRates(server)).reduce((sum, sent) => sum + sent * 10, 0)
    console.log(`The chart has ${Math.round(charted)} records, and the backend ${shop.arrived()}.`)
    expect(Math.abs(charted / shop.arrived() - 1)).toBeLessThan(0.05)
  })
})
