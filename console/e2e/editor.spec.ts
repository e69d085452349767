import { readFile } from 'node:fs/promises'
import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import type { Page } from '@playwright/test'
import {
  RecordChangeKind,
  ReviewContentRequestSchema,
  ReviewContentResponseSchema,
} from '../src/gen/muster/v1/authoring_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { RolloutState } from '../src/gen/muster/v1/types_pb'
import { expectAccessible, loadAxe } from './support/axe'
import { act, button, card, goTo, heading, link, typeManifest } from './support/console'
import { grpcWebResponse, messageOf } from './support/grpcWeb'
import { family, OVERLAY, plan, POLICY } from './support/manifests'
import { OFTEN } from './support/server'
import { expect, test } from './support/test'

const editor = (page: Page) => page.getByRole('textbox', { name: 'Manifest' })

async function replaceAll(page: Page, find: string, replacement: string) {
  await button(page, 'Find and replace').click()
  for (const [label, value] of Object.entries({ Find: find, Replace: replacement })) {
    await page.getByRole('textbox', { name: label, exact: true }).fill(value)
    // The panel reads its fields when a key is released.
    await page.keyboard.press('End')
  }
  await button(page, 'replace all').click()
  await button(page, 'close').click()
}

/** Opens the save dialog, lets another operator save first, and expects the refusal. */
async function loseRace(page: Page, otherSave: () => Promise<void>) {
  await button(page, 'Save').click()
  const dialog = page.getByRole('dialog')
  await expect(dialog).toBeVisible()
  await otherSave()
  await button(dialog, 'Save').click()
  await expect(dialog.getByRole('alert')).toBeVisible()
  await button(dialog, 'Cancel').click()
  await expect(button(page, 'Save')).toHaveAccessibleDescription('Merge the newer changes first.')
}

test('concurrent edits of a plan, a policy and an overlay are merged', async ({ page, server }) => {
  const PLAN = plan('my-plan', '{size: 1, soak: 2m}')
  await server.apply([PLAN, POLICY, OVERLAY].join('---\n'))
  const edits = [
    {
      path: '/plans/my-plan/edit',
      object: { case: 'plan', value: 'my-plan' },
      mine: ['2m', '7m'],
      theirs: [PLAN, 'hold', 'roll back all'],
    },
    {
      path: '/compliance/policies/redact/edit',
      object: { case: 'policy', value: 'redact' },
      mine: ['logs', 'traces'],
      theirs: [POLICY, 'security', 'privacy'],
    },
    {
      path: '/overlays/mask/edit',
      object: { case: 'overlay', value: 'mask' },
      mine: ['example.com', 'example.org'],
      theirs: [OVERLAY, '[a-z]+@', '[a-z0-9]+@'],
    },
  ] as const
  for (const { path, object, mine, theirs } of edits) {
    await page.goto(path)
    await replaceAll(page, mine[0], mine[1])
    await loseRace(page, () => server.apply(theirs[0].replace(theirs[1], theirs[2])))
    await button(page, 'Merge').click()
    await act(page, 'Save')
    const { yaml } = await server.api(FamilyService).getManifest({ object })
    expect(yaml).toContain(mine[1])
    expect(yaml).toContain(theirs[2])
  }

  await page.goto('/plans/_new')
  await button(page, 'Save').click()
  await button(page.getByRole('dialog'), 'Save').click()
  await expect(page.getByRole('alert')).toContainText(/my-plan.*exists/)
})

test('a conflict in a family is resolved in place', async ({ page, server }) => {
  await server.apply(family())
  await page.goto('/families/logs/edit')
  await replaceAll(page, 'localhost:4317', 'localhost:1111')
  await goTo(page, 'Agents')
  await button(page, 'Keep editing').click()

  await loseRace(page, () => server.apply(family({ spec: 'approvals: 1' }).replace('4317', '2222')))
  await expect(page.getByRole('group', { name: 'Their changes' })).toContainText('approvals: 1')
  await expect(page.getByRole('main')).toContainText(/local\/\S+ saved it/)
  await button(page, 'Merge').click()
  await expect(card(page, 'Validation')).toContainText('changed the same lines')
  await expect(button(page, 'Save')).toBeDisabled()
  await button(page, 'Keep mine').click()

  await button(page, 'Save').click()
  await expect(card(page, 'Compared with r2').locator('[data-kind=removed]')).toHaveText([/localhost:2222/])
  await button(page.getByRole('dialog'), 'Save').click()
  await expect(card(page, 'Revision r3')).toContainText('1 required')
  await link(page, 'YAML').click()
  await expect(card(page, 'Role agent')).toContainText('localhost:1111')
})

test('a failed revision is shown as such, and an edit starts from the stable one', async ({ page, server }) => {
  const ERROR = 'cannot start exporter debug/broken'
  await server.simulate({ agent: 3 }, `agents: [{bad_when: debug/broken, does: [{rejects: {error: "${ERROR}"}}]}]`)
  await server.apply(`${plan('quick').replace('hold', 'roll back all')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  await server.apply(family({ exporter: 'debug/broken' }))
  const rollouts = server.api(RolloutService)
  const { id } = await rollouts.startRollout({ family: 'logs', plan: 'quick' })
  await expect.poll(async () => (await rollouts.getRollout({ id })).rolloutState, OFTEN).toBe(RolloutState.ROLLED_BACK)
  const failure = page.locator('.notice').filter({ hasText: 'r2 was rolled back' })

  await page.goto('/families/logs')
  await expect(card(page, 'Revision r1')).toContainText('stable')
  await link(page.locator('.notice').filter({ hasText: 'This is what runs now' }), 'r2').click()
  await expect(failure).toContainText(ERROR)
  await expect(card(page, 'Revision r2')).toContainText('rolled back')
  await button(page, 'Preview r2').click()
  await expect(heading(page, 'Preview of r2')).toBeVisible()
  await expect(failure).toContainText(ERROR)

  await page.goBack()
  await link(page, 'Edit from r1').click()
  await expect(editor(page)).toContainText('exporters: [debug]')
  await expect(failure).toContainText(ERROR)
  await link(page, 'Start from r2').click()
  await expect(editor(page)).toContainText('debug/broken')
  await expect(card(page, 'Validation')).toContainText('unchanged since its rollout failed')
})

test('changing some of the agents of a family keeps its policies, or warns', async ({ page, server }) => {
  await server.simulate({ agent: 3 })
  const spec = 'policies: [{require: {pipeline: logs, processor: redaction}}]'
  await server.apply(`${plan('quick')}---\n${family({ spec, processors: 'redaction, batch' })}`)
  await server.rollOut('logs', 'quick')
  const choice = `/families/_new?selector=${encodeURIComponent('host.name = agent-*1')}`
  const takeover = page.locator('.notice').filter({ hasText: 'This takes 1 agent from the family logs' })

  await test.step('a canary is the first wave', async () => {
    await page.goto(choice)
    await link(page, 'Canary on these agents').click()
    await replaceAll(page, '4317', '4318')
    await act(page, 'Save')
    await act(page, 'Preview canary')
    await expect(card(page, 'Role agent').getByRole('row').nth(1)).toContainText(/host\.name = agent-\*1.*promote/)
  })

  await test.step('a copy has their config and policies', async () => {
    await page.goto(choice)
    await link(page, 'New family from their config').click()
    await expect(editor(page)).toContainText('processors: [redaction, batch]')
    await expect(takeover).toBeVisible()
    await expect(takeover).not.toContainText('no longer')
  })

  await test.step('the editor and the preview name a lost policy', async () => {
    await page.goBack()
    await link(page, 'Start from an empty template').click()
    await expect(takeover).toContainText(/no longer be covered by.*processor: redaction/)
    await act(page, 'Save')
    await button(page, 'Preview r1').click()
    await expect(heading(page, 'Preview of r1')).toBeVisible()
    await expect(takeover).toContainText(/no longer be covered by.*processor: redaction/)
  })
})

test('the editor completes, draws and checks a config', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  const good = family({ processors: 'redaction, batch' })
  await server.apply(`${plan('quick')}---\n${good}`)
  await server.rollOut('logs', 'quick')
  await page.goto('/families/logs/edit')
  const validation = card(page, 'Validation')
  async function expectProblem(text: string, lineWith: string, message: string | RegExp) {
    await typeManifest(page, text)
    const line = text.split('\n').findIndex((content) => content.includes(lineWith)) + 1
    const problem = validation.getByRole('listitem').filter({ hasText: message })
    await expect(button(problem, `Line ${line}`)).toBeVisible()
  }

  await expect(card(page, 'Pipelines of role agent').getByRole('group', { name: 'processor redaction' })).toBeVisible()
  await expect(validation).toContainText(/Not checked.*once you change something/)
  await expectProblem(family({ spec: 'approvals: many' }), 'many', 'approvals')
  await expect(button(page, 'Save')).toBeDisabled()
  await expectProblem(good.replace('      exporters: [', '     exporters: ['), 'exporters: [', 'YAML')
  await expectProblem(good.replaceAll('batch', 'bacth'), 'bacth:', 'did you mean batch')
  await expect(validation).toContainText(/Not checked.*the server has no collector/)
  await expectProblem(good.replace('blocked_values', 'blocked_valuse'), 'valuse', 'did you mean blocked_values')

  await test.step('complete a component and one of its settings', async () => {
    await typeManifest(page, good.slice(0, good.indexOf('redaction:')))
    await page.keyboard.type('red')
    await page.getByRole('option', { name: /^redaction/ }).click()
    await page.keyboard.insertText(`\n${' '.repeat(12)}`)
    await page.keyboard.type('blo')
    await page.getByRole('option', { name: 'blocked_values' }).click()
    await expect(editor(page)).toContainText(/redaction:\s+blocked_values:/)
  })

  await test.step('a sample needs a collector on the server', async () => {
    await typeManifest(page, good)
    await expect(validation).toContainText('No problems found')
    await button(page, 'Try a sample').click()
    await button(page, 'Run').click()
    await expect(page.getByRole('dialog')).toContainText('--otelcol')
    await loadAxe(page)
    await expectAccessible(page, 'sample')
  })
})

test('the editor shows what an edit does to records, as text', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  await page.goto('/families/logs/edit')
  const records = card(page, 'Records')

  await typeManifest(page, family({ processors: 'redaction, batch' }))
  await expect(records).toContainText(/Not checked.*--otelcol/)

  const change = {
    kind: RecordChangeKind.FIELD_CHANGED,
    summary: 'body differs in 1 of 2 logs',
    example: '<b>paid</b>',
  }
  const response = create(ReviewContentResponseSchema, { roles: [{ role: 'agent', changes: [change] }] })
  await page.route('**/ReviewContent', (route) =>
    route.fulfill(grpcWebResponse(toBinary(ReviewContentResponseSchema, response))),
  )
  const request = page.waitForRequest('**/ReviewContent')
  await records
    .getByLabel('Samples')
    .setInputFiles({ name: 'app.log', mimeType: 'text/plain', buffer: Buffer.from('paid\n') })
  const sent = fromBinary(ReviewContentRequestSchema, messageOf(await request))
  expect(sent.samples.map(({ name, content }) => [name, Buffer.from(content).toString()])).toEqual([
    ['app.log', 'paid\n'],
  ])
  expect(sent.manifest?.yaml).toContain('redaction')
  await expect(records).toContainText('agent: body differs in 1 of 2 logs<b>paid</b>')
  await loadAxe(page)
  await expectAccessible(page, 'records')
})

test('a preview leads with effects, and shows rows and groups', async ({ page, server }) => {
  await server.simulate({ agent: 3 })
  const byHost = plan('by-host', '{size: 1, groupBy: host.name}')
  await server.apply(`${byHost}---\n${family()}`)
  await server.rollOut('logs', 'by-host')
  const spec = 'variables: {by: role, values: {agent: {url: "https://eu.example.com"}}}'
  await server.apply(
    family({ spec, exporter: 'otlphttp' }).replace('otlphttp: {}', 'otlphttp: {endpoint: "${var:url}"}'),
  )

  await page.goto('/families/logs?tab=yaml')
  await expect(card(page, 'Variables').getByRole('row', { name: 'agent https://eu.example.com' })).toBeVisible()
  await link(page, 'Changes').click()
  await expect(card(page, 'What this change can do')).toContainText('new destination')
  await button(page, 'Preview r2').click()
  await expect(card(page, 'What this change can do')).toContainText(/3 agents.*eu\.example\.com/)
  await expect(card(page, 'Config changes')).toContainText('1 row: agent')
  await page.getByLabel('Plan', { exact: true }).selectOption('by-host')
  await expect(card(page, 'Role agent')).toContainText('1 group by host.name')
})

test('editing a family that Git owns yields a patch', async ({ page, server }) => {
  await server.apply(family(), 'platform-git')
  await page.goto('/families/logs')
  await expect(page.getByText('Git: platform-git, out of sync')).toBeVisible()
  await link(page, 'Edit').click()
  await typeManifest(page, family({ precedence: 250 }))
  const download = page.waitForEvent('download')
  await button(page, 'Download patch').click()
  expect(await readFile(await (await download).path(), 'utf8')).toMatch(/^\+\s+precedence: 250$/m)
})
