import { readFile } from 'node:fs/promises'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { card } from './support/console'
import { family, plan } from './support/manifests'
import { reportOnce } from './support/opamp'
import { expect, test } from './support/test'

test.use({ viewport: { width: 1280, height: 720 } })

function twoRoles(exporterSettings: string) {
  const second = family({ role: 'gateway', exporterSettings }).split('  roles:\n')[1] ?? ''
  return family({ exporterSettings, spec: 'telemetry: {interval: 1s}' }) + second
}

test('a preview shows a change once, on its first screen, with the warnings of apply', async ({ page, server }) => {
  await server.simulate({ gateway: 1, agent: 1 })
  const overlay = await readFile(new URL('../../deploy/overlays/personal-data.yaml', import.meta.url), 'utf8')
  await server.apply([plan('quick'), twoRoles('{verbosity: basic}'), overlay].join('---\n'))
  await server.rollOut('overlay/personal-data', 'quick')
  await server.rollOut('logs', 'quick')
  await page.goto('/families/logs')
  await expect(card(page, 'Role agent').getByRole('group', { name: 'Pipeline graph' })).toContainText('debug')
  await page.getByRole('link', { name: 'YAML', exact: true }).click()
  await expect(card(page, 'Role agent').getByRole('textbox')).toHaveCount(1)

  await server.apply(twoRoles('\n            verbosity: detailed\n            tls:\n              insecure:\u00a0true'))
  const { id } = await server.api(FamilyService).preview({ family: 'logs', plan: 'quick' })
  await page.goto(`/previews/${id}`)
  await expect(page.getByText('verbosity: detailed')).toBeInViewport()
  await expect(card(page, 'Config changes')).toContainText('2 agents in roles')
  await expect(page.getByRole('main')).toContainText('a no-break space')
  await expect(card(page, 'Leak tests').getByRole('table')).toBeHidden()
})

test('a protocol that a collector reports as off is not closed, but can be opened', async ({ page, server }) => {
  const reported = `{receivers: {otlp: {protocols: {grpc: null, http: {endpoint: "localhost:4318"}}}}, processors: {}, connectors: {},
    extensions: {}, exporters: {debug: {}}, service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}}`
  await reportOnce(server.opampUrl, { role: 'agent' }, '', reported)
  const preview = async (yaml: string) => {
    await server.apply(yaml)
    await page.goto(`/previews/${(await server.api(FamilyService).preview({ family: 'logs' })).id}`)
    await expect(card(page, 'Config changes')).toContainText('what it runs now')
  }
  await preview(family().replace('grpc', 'http').replace('4317', '4318'))
  await expect(page.getByRole('main')).not.toContainText('4317')
  await preview(family())
  await expect(card(page, 'What this change can do')).toContainText(
    /new listener.*localhost:4317.*no longer listen on localhost:4318/,
  )
})
