import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { card, goTo, heading, link } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

const sendingTo = (host: string) => ({ exporter: 'otlp', exporterSettings: `{endpoint: "${host}:4317"}` })

test('the map has rates and marks, joins a known gateway, and leads to the agents', async ({ page, server }) => {
  await server.simulate({ gateway: 1, agent: 2 })
  const gateway = family({ name: 'edge', role: 'gateway', precedence: 200, ...sendingTo('backend.example') })
  await server.apply(
    [plan('quick'), family({ spec: 'telemetry: {interval: 1s}', ...sendingTo('lb.example') }), gateway].join('---\n'),
  )
  await Promise.all([server.rollOut('logs', 'quick'), server.rollOut('edge', 'quick')])
  await page.goto('/flows')
  const node = (name: RegExp) => page.getByRole('group', { name: 'Map of flows' }).getByRole('link', { name })

  await expect(node(/^lb.example:4317, 2 agents, logs [1-9].*, 2 not masked$/)).toBeVisible()
  await expect(node(/^otlp, 3 agents, logs ≥/)).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, 'flows')
  await node(/^backend.example:4317, 1 agent, logs unknown/).click()
  await expect(heading(page, '1 agent')).toBeVisible()

  await server.api(AgentService).labelAgents({ selector: 'role = gateway', set: { 'server.address': 'lb.example' } })
  await goTo(page, 'Flows')
  const joined = card(page, 'Rates').getByRole('row', { name: /logs\/agent.*edge\/gateway at lb.example:4317/ })
  await expect(joined).toBeVisible()
  await expect(node(/^lb.example/)).toHaveCount(0)
  await link(joined, '2 not masked').click()
  await expect(heading(page, '2 agents')).toBeVisible()
})
