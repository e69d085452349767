import { button, card, link } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

const PLAN = plan('unchecked', '{size: 1, gate: {checks: [{check: flow, observe: true}]}}')

test('a restart names the backlog first, and the agent keeps its loss', async ({ page, server }) => {
  await server.simulate({ agent: 1 }, 'agents: [{does: [blocked_exporter]}]')
  const exporter = { exporter: 'otlphttp', exporterSettings: '{endpoint: "https://backend.example"}' }
  await server.apply(`${PLAN}---\n${family({ spec: 'telemetry: {interval: 1s, errors: false}', ...exporter })}`)
  await server.rollOut('logs', 'unchecked')

  await page.goto('/')
  await expect(card(page, 'Most frequent errors')).toContainText('errors are not collected from 1 agent')
  await expect(card(page, 'Is data flowing?')).toContainText('1 agent failing to deliver')

  await page.goto('/agents')
  await link(page, 'agent-000000').click()
  await expect(page.getByRole('alert').first()).toContainText(/Exporter otlphttp \(logs\) .* records/)
  await button(page, 'Restart').click()
  const dialog = page.getByRole('dialog')
  await expect(dialog).toContainText('agent-000000: otlphttp')
  await button(dialog, 'Restart').click()
  await expect(card(page, 'Latest losses')).toContainText('otlphttp')
})
