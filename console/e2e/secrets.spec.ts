import { randomUUID } from 'node:crypto'
import { act, button, card, goTo, link, rolloutStatus } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test('a secret is stored, rotated and retired, and no page shows its value', async ({ page, server }) => {
  const [first, second] = [randomUUID(), randomUUID()]
  const version = (name: RegExp) => card(page, 'Versions').getByRole('row', { name })
  await server.simulate({ agent: 3 })
  await page.goto('/')
  await goTo(page, 'Configs', 'Secrets')
  await act(page, 'New secret', { Name: 'vendor', Value: first, Hosts: 'vendor.example' })

  const exporterSettings = '{endpoint: "https://vendor.example", headers: {x-key: "${secret:vendor}"}}'
  await server.apply([plan('quick'), family({ exporter: 'otlphttp', exporterSettings })].join('---\n'))
  await server.rollOut('logs', 'quick')
  await link(page, 'vendor').click()
  await expect(version(/r1 current 3 0/)).toBeVisible()

  await act(page, 'New version', { Value: second })
  await expect(version(/r2 not rolled out 0 0/)).toBeVisible()
  await button(page, 'Preview r2').click()
  await page.waitForURL(/previews/)
  const address = page.url()
  await page.getByLabel('Plan', { exact: true }).selectOption('quick')
  await expect(page).not.toHaveURL(address)
  await act(page, 'Start rollout')
  await expect(rolloutStatus(page)).toHaveText('completed', { timeout: 30_000 })
  await expect(version(/r2 current 3 0/)).toBeVisible()

  await button(version(/r1/), 'Retire').click()
  await button(page.getByRole('dialog'), 'Retire').click()
  await expect(version(/r1 retired 0 0/)).toBeVisible()
  expect(await page.content()).not.toMatch(new RegExp(`${first}|${second}`))
})
