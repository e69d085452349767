import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { expectAccessible, loadAxe, open } from './support/axe'
import { card } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

/** It knows every component but the exporter `otlphttp`, and refuses the config with which the server tests a candidate. */
const CANDIDATE = `#!/bin/sh
case $1 in
  --version) echo 'otelcol version 0.170.0' ;;
  validate) shift; for config; do ! grep -qs -e otlphttp -e no_such_section -- "\${config#file:}" || { echo 'no <b>otlphttp</b>' >&2; exit 1; }; done ;;
esac
`

const PACKAGES = ['linux', 'windows'].flatMap((os) =>
  ['amd64', 'arm64'].map((arch) => ({ os, arch, url: 'http://127.0.0.1/otelcol', sha256: 'a'.repeat(64) })),
)

test('the versions page names what blocks an upgrade, and a rollout shows its downloads', async ({ page, server }) => {
  const main = page.getByRole('main')
  const stat = (label: string) =>
    page
      .locator('.stat')
      .filter({ hasText: new RegExp(`^${label}`) })
      .locator('b')
  await server.kill()
  await server.start({ candidate: CANDIDATE })
  await server.simulate({ agent: 3, gateway: 2 }, 'agents: [{does: [{installs_packages: {after: 1h}}]}]')
  const gateways = family({ name: 'edge', role: 'gateway', exporter: 'otlphttp', precedence: 1 })
  await server.apply([plan('quick'), family(), gateways].join('---\n'))
  await Promise.all([server.rollOut('logs', 'quick'), server.rollOut('edge', 'quick')])

  await page.goto('/versions')
  await loadAxe(page)
  await expect(card(page, 'What blocks the upgrade')).toContainText('<b>otlphttp</b>')
  await expect(stat('Behind')).toHaveText('5')
  await expect(main).toContainText('of 5 checked collectors')
  await expect(stat('Ready to upgrade')).toHaveText('3')
  await expect(stat('Blocked')).toHaveText('2')
  await expectAccessible(page, 'versions')

  await server.apply(`${family()}      collector: ${JSON.stringify({ version: '0.170.0', packages: PACKAGES })}\n`)
  const { id } = await server.api(RolloutService).startRollout({ family: 'logs', plan: 'quick' })
  await open(page, `/rollouts/${id}`)
  await expect(card(page, 'Progress')).toContainText('Packages: 1 downloading')
  await open(page, '/families/logs?tab=yaml')
  await expect(main).toContainText('windows/arm64')
  await expectAccessible(page, 'a role with packages')
})
