import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { UsageService } from '../src/gen/muster/v1/usage_pb'
import { expectAccessible, loadAxe, open } from './support/axe'
import { act, button, card, goTo, link } from './support/console'
import { family, plan } from './support/manifests'
import { reportOnce } from './support/opamp'
import { start } from './support/process'
import { OFTEN } from './support/server'
import { expect, test as base } from './support/test'

const MARKUP = '<img src=x data-injected>'
const NOISY = 'agent-000000'
const TELEMETRY = 'telemetry: {interval: 1s}'
const SCRIPT = 'agents: [{every: 100, does: [{noisy: {memory: 10}}]}]'

/** A webhook receiver on loopback that keeps the bodies it gets. */
const test = base.extend<{ receiver: { url: string; bodies: string[] } }>({
  // eslint-disable-next-line no-empty-pattern -- Playwright reads a fixture's dependencies from this pattern.
  receiver: async ({}, use) => {
    const bodies: string[] = []
    const server = createServer((request, response) => {
      void text(request).then((body) => {
        bodies.push(body)
        response.end()
      })
    })
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    await use({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/hidden-path`, bodies })
    server.closeAllConnections()
    server.close()
  },
})

test('usage, coverage, proof and notifications work, are accessible and keep markup as text', async ({
  page,
  server,
  receiver,
}) => {
  const main = page.getByRole('main')
  const dialog = page.getByRole('dialog')
  async function check(name: string) {
    await expectAccessible(page, name)
    await expect(page.locator('[data-injected]')).toHaveCount(0)
  }

  await server.simulate({ agent: 8 }, SCRIPT)
  await reportOnce(server.opampUrl, { 'host.name': MARKUP, role: 'stray' }, 'failed')
  await server.apply(`${plan('quick')}---\n${family({ exporter: 'otlphttp', spec: TELEMETRY })}`)
  // The first steps run meanwhile. Only the second rollout has baselines, and so waits for samples.
  const first = server.rollOut('logs', 'quick')
  const second = first.then(async () => {
    const compared = async () => (await server.api(UsageService).listOutliers({})).compared
    await expect.poll(compared, OFTEN).toBe(8n)
    await server.apply(family({ exporter: 'otlphttp/new', spec: TELEMETRY }))
    return server.rollOut('logs', 'quick')
  })

  await test.step('notifications', async () => {
    await page.goto('/notifications')
    await loadAxe(page)
    await act(page, 'Add webhook', { Name: 'pager', URL: receiver.url })
    await expect(page.getByRole('group', { name: 'secret' })).toContainText('whsec_')
    await button(page, 'Test').click()
    await expect(card(page, 'Recent deliveries').getByRole('row', { name: /test.*delivered/ })).toBeVisible()
    expect(receiver.bodies.join()).toContain('webhook.test')
    await expect(main).not.toContainText('hidden-path')
    await check('notifications')
    await act(page, 'Remove')
    await expect(main).toContainText('No webhooks')
  })

  await test.step('coverage', async () => {
    await goTo(page, 'Agents', 'Coverage')
    await act(page, 'Declare a count', { Name: 'strays', 'Minimum number of agents': '1', Selector: 'role = stray' })
    await button(page, 'Upload hosts').click()
    await dialog.getByLabel('Name', { exact: true }).fill('cmdb')
    // As a spreadsheet saves "Unicode text".
    const buffer = Buffer.from(`\ufeffHostname\tEnv\r\n${NOISY}\tprod\r\nghost-1\tprod\r\n`, 'utf16le')
    await dialog.getByLabel('File').setInputFiles({ name: 'hosts.txt', mimeType: 'text/plain', buffer })
    await expect(dialog).toContainText('2 hosts from a table')
    await button(dialog, 'Upload hosts').click()
    await expect(card(page, 'Gaps').getByRole('row', { name: 'ghost-1 missing prod' })).toBeVisible()
    await expect(card(page, 'Gaps').getByRole('row', { name: `${MARKUP} unmanaged` })).toBeVisible()
    await check('coverage')

    await card(page, 'Expectations').getByRole('row', { name: 'strays' }).getByRole('button').click()
    await button(dialog, 'Remove').click()
    await expect(card(page, 'Gaps')).not.toContainText(MARKUP)
  })

  await test.step('history', async () => {
    await first
    await open(page, '/history?view=changes')
    await expect(page.getByRole('row', { name: NOISY })).toContainText('logs/agent r')
    await expect(page.getByRole('row', { name: `${MARKUP} added` })).toBeVisible()
    await check('history')
    await open(page, '/history?at=2999-01-01T00:00')
    await link(page, MARKUP).click()
    await link(page.getByRole('navigation', { name: 'Agent details' }), 'Usage').click()
    await expect(main).toContainText('No current metrics')
  })

  await test.step('evidence, cost and certificate', async () => {
    const id = await second
    await open(page, `/rollouts/${id}`)
    await card(page, 'Role agent').locator('summary').last().click()
    await expect(card(page, 'Role agent')).toContainText(/7 sampled:.*passed/)
    await expect(card(page, 'Cost per collector, role agent')).toContainText(/was [\d.]+ MiB/)
    await expect(card(page, 'Certificate')).toContainText(`muster rollout verify certificate-${id}.json`)
    const download = page.waitForEvent('download')
    await button(page, 'Download JSON').click()
    const certificate: unknown = JSON.parse(await readFile(await (await download).path(), 'utf8'))
    expect(certificate).toHaveProperty('agents.length', 8)
    await check('rollout')
  })

  await test.step('usage', async () => {
    const outliers = async () => (await server.api(UsageService).listOutliers({})).total
    await expect.poll(outliers, OFTEN).toBeGreaterThan(0n)
    await goTo(page, 'Agents')
    await link(page, 'Resources').click()
    await button(page, 'Memory').click()
    await expect(main).toContainText('hides 1 agent without metrics')
    await expect(main.getByRole('row').nth(1)).toContainText(NOISY)

    await goTo(page, 'Overview')
    await main.getByRole('link', { name: /usage outlier/ }).click()
    await expect(page.getByRole('row', { name: `${NOISY} ` }).first()).toContainText('the memory of')
    await check('outliers')
    await link(page, NOISY).first().click()
    await expect(card(page, 'Memory').getByRole('img')).toHaveAccessibleName(/Memory peaked at .*iB/)
    await check('agent usage')
    await link(page, 'Summary').click()
    await expect(card(page, 'Pipelines').getByRole('group', { name: 'receiver otlp' })).toContainText('/s accepted')
  })
})

test("a collector's logged error shows on the overview and on its page", async ({ page, server }) => {
  const load = ['bench-metrics', '--errors', '--agents=3', '--connections=1', '--interval=1s', '--duration=2s']
  await start('muster-loadtest', [...load, `--server=${server.opampUrl}`]).ended()
  await page.goto('/')
  await expect(card(page, 'Most frequent errors')).toContainText(/HTTP 401/)
  await page.goto('/agents')
  await page.getByRole('row').nth(1).getByRole('link').first().click()
  await expect(page.getByRole('main')).toContainText(/HTTP 401.*otlphttp/)
})
