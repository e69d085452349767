import { readFileSync } from 'node:fs'
import type { Page } from '@playwright/test'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { OverlayService } from '../src/gen/muster/v1/overlays_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { button, link } from './support/console'
import { expect, test } from './support/test'

const CONFIG = `# Owned by payments.
receivers: {otlp: {protocols: {grpc: {}}}}
exporters: {debug: {}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}
`

async function submit(page: Page, label: string, text: string) {
  const file = { name: 'config.yaml', mimeType: 'text/yaml', buffer: Buffer.from(text) }
  await page.getByLabel('File', { exact: true }).setInputFiles(file)
  await page.getByRole('dialog').getByRole('button', { name: label }).click()
}

test('a file is imported as written, and gets the overlays', async ({ page, server }) => {
  await server.apply(
    '{apiVersion: muster/v1, kind: Overlay, metadata: {name: pii}, spec: {sensitive: {action: mask, patterns: [email]}}}',
  )
  const preview = await server.api(FamilyService).preview({ family: 'overlay/pii' })
  await server.api(RolloutService).startRollout({ preview: preview.id })
  await expect.poll(async () => (await server.api(OverlayService).listOverlays({})).overlays[0]?.stable).toBe(1n)

  await page.goto('/overlays')
  await button(page, 'Render a file').click()
  const [saved] = await Promise.all([page.waitForEvent('download'), submit(page, 'Render a file', CONFIG)])
  expect(readFileSync(await saved.path(), 'utf8')).toContain('processors: [transform/pii]')
  await expect(page.getByText('not verified')).toBeVisible()

  await button(page, 'Render a file').click()
  await page.getByLabel('Report to').fill('wss://muster:4320/v1/opamp')
  await page.getByLabel('Attributes to report').fill('k8s.cluster.name=prod-1')
  const [reporting] = await Promise.all([page.waitForEvent('download'), submit(page, 'Render a file', CONFIG)])
  expect(readFileSync(await reporting.path(), 'utf8')).toContain('k8s.cluster.name: prod-1')

  await page.goto('/families')
  await link(page, 'Import a file').click()
  await button(page, 'Read a file').click()
  await page.getByLabel('Family', { exact: true }).fill('payments')
  await page.getByLabel('Selector').fill('role = agent')
  await submit(page, 'Read a file', 'kind: Deployment')
  await expect(page.getByRole('alert')).toContainText('it has no collector config')
  await submit(page, 'Read a file', CONFIG)
  await expect(page.getByText('# Owned by payments.')).toBeVisible()
})

test('a family is activated before its first agent', async ({ page, server }) => {
  const role = `{name: agent, selector: 'release = otel', config: ${JSON.stringify(CONFIG)}}`
  await server.apply(
    `{apiVersion: muster/v1, kind: Family, metadata: {name: otel}, spec: {precedence: 1, roles: [${role}]}}`,
  )
  const preview = await server.api(FamilyService).preview({ family: 'otel' })

  await page.goto(`/previews/${preview.id}`)
  await button(page, 'Start rollout').click()
  await page.getByLabel('No agent matches yet').check()
  await page.getByRole('dialog').getByRole('button', { name: 'Start rollout' }).click()
  await expect.poll(async () => (await server.api(FamilyService).listFamilies({})).families[0]?.stable).toBe(1n)
})
