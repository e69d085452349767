// Makes the pictures in docs/images from `muster demo`.
import { writeFile } from 'node:fs/promises'
import { createClient } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { expect, test, type Page } from '@playwright/test'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { card } from './support/console'
import { start } from './support/process'

const BYTES_MAX = 250_000
const FAMILY = 'kubernetes'

// The manual check holds the third wave open for the pictures.
const PLAN = `apiVersion: muster/v1
kind: Plan
metadata: {name: careful}
spec:
  waves:
    - {size: 1, soak: 3s}
    - {size: 20%, soak: 3s}
    - size: 60%
      soak: 3s
      gate: {checks: [converged, healthy, no restart loop, {person: sre-on-call}]}
    - {size: 100%, soak: 3s}
`

/** Starts a rollout of the demo's good revision with a changed config for its last role. */
async function startRollout(baseUrl: string): Promise<string> {
  const transport = createGrpcWebTransport({ baseUrl })
  const headers = { 'muster-user': 'demo' }
  const families = createClient(FamilyService, transport)
  const { yaml } = await families.getManifest({ object: { case: 'family', value: FAMILY }, revision: 1n })
  const changed = yaml.replace(/^(.*timeout: )200ms/s, '$1500ms')
  expect(changed).not.toBe(yaml)
  await families.apply(
    { manifests: [{ path: 'demo.yaml', yaml: `${PLAN}---\n${changed}` }], note: 'Send larger batches' },
    { headers },
  )
  return (await createClient(RolloutService, transport).startRollout({ family: FAMILY, plan: 'careful' }, { headers }))
    .id
}

async function save(page: Page, name: string) {
  await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
  const png = await page.screenshot()
  expect(png.length).toBeLessThan(BYTES_MAX)
  await writeFile(new URL(`../../docs/images/${name}.png`, import.meta.url), png)
}

test.use({ viewport: { width: 1280, height: 860 } })

test('screenshots', async ({ page }) => {
  const demo = start('muster', ['demo', '--agents=120'], { USER: 'demo' })
  try {
    await expect.poll(demo.output, { timeout: 240_000 }).toContain('The fleet stays up')
    const { origin } = new URL(/Console: (\S+)/.exec(demo.output())?.[1] ?? '')

    await page.goto(`${origin}/leaks`)
    await expect(page.getByRole('main')).toContainText('Protected: ')
    await save(page, 'leaks')
    await page.goto(`${origin}/flows`)
    await expect(card(page, 'Rates')).toContainText('/s')
    await save(page, 'flows')

    await page.goto(`${origin}/rollouts`)
    await page
      .getByRole('link', { name: /^overlay/ })
      .first()
      .click()
    await expect(card(page, 'Certificate')).toContainText('unassigned')
    await expect(page.locator('.notice[data-tone=warn]')).toHaveCount(0)
    await save(page, 'certificate')

    await page.goto(`${origin}/families/checkout`)
    await expect(card(page, 'Throughput')).toContainText('Sent')
    await expect(card(page, 'Role host')).toContainText('/s accepted')
    await save(page, 'pipeline')

    const id = await startRollout(origin)

    await page.emulateMedia({ colorScheme: 'dark' })
    await page.goto(`${origin}/rollouts/${id}`)
    await expect(page.getByRole('button', { name: 'Promote for sre-on-call' })).toBeVisible()
    await expect(card(page, 'Timeline')).toContainText('wave 3')
    await expect(page.getByRole('main')).not.toContainText(/Waiting for|Watching/)
    await expect(card(page, 'Progress')).not.toContainText(/applying|pending pickup|soaking/)
    await save(page, 'rollout')

    await page.emulateMedia({ colorScheme: 'light' })
    await page.goto(origin)
    await expect(card(page, 'Fleet map')).toContainText('healthy')
    for (const question of ['Is data flowing?', 'Is it protected?'])
      await expect(card(page, question)).toHaveAttribute('data-tone', 'ok')
    await expect(card(page, 'What is changing?')).toContainText(FAMILY)
    await save(page, 'overview')
  } finally {
    await demo.stop('SIGINT')
  }
})
