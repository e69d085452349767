import { AdminService } from '../src/gen/muster/v1/admin_pb'
import { act, button, goTo, link, signIn } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test.use({ requireTokens: true })

test('a viewer can read and preview, and is told why each change is disabled', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await server.apply(family())
  const expectForbidden = async (...names: string[]) => {
    for (const name of names) {
      await expect(button(page, name)).toBeDisabled()
      await expect(button(page, name)).toHaveAccessibleDescription(/viewer/)
    }
  }

  await page.goto('/families/logs')
  await page.getByLabel('Operator token').fill('wrong')
  await button(page, 'Sign in').click()
  await expect(page.getByRole('alert')).toContainText('This token was not accepted')
  await signIn(page, await server.operatorToken('viewer'))
  expect(await page.context().cookies()).toEqual([])

  await expectForbidden('Edit')
  await button(page, 'Preview r1').click()
  await expectForbidden('Start rollout', 'Approve', 'Reject')
  await button(page, 'Start rollout').press('Enter')
  await expect(page.getByRole('dialog')).toBeHidden()

  await goTo(page, 'Agents')
  await page.getByRole('checkbox', { name: 'Select this page' }).click()
  await expectForbidden('Label', 'Restart', 'Stop or start', 'Forget')
  await goTo(page, 'Rollouts', 'Freezes')
  await expectForbidden('Set freeze')
  await goTo(page, 'Settings', 'Cluster')
  await expect(link(page, 'Tokens')).toBeHidden()
  await page.goto('/tokens')
  await expectForbidden('Create token')

  const admin = server.api(AdminService)
  expect((await admin.listAudit({ actor: 'viewer', action: 'access.denied' })).entries).toEqual([])
  await admin.revokeToken({ name: 'viewer' })
  await page.reload()
  await expect(page.getByText('Your token is no longer valid.')).toBeVisible()
})

test('an admin manages tokens, freezes and pins', async ({ page, server }) => {
  await server.simulate({ agent: 2 })
  await page.goto('/tokens')
  await signIn(page, server.adminToken)

  await act(page, 'Create token', { Name: 'edge', Labels: 'site=edge' })
  await expect(page.getByRole('group', { name: 'secret' })).toHaveText(/\S{20}/)
  await expect(page.getByRole('row', { name: /^edge valid agent site=edge/ })).toBeVisible()

  const tomorrow = new Date(Date.now() + 86_400_000).toISOString().slice(0, 16)
  await goTo(page, 'Rollouts', 'Freezes')
  await act(page, 'Set freeze', { Name: 'sale', Reason: 'Peak traffic', 'Until (UTC)': tomorrow })
  await expect(page.getByRole('row', { name: /^sale active all/ })).toBeVisible()
  await act(page, 'End')
  await expect(page.getByText('No freezes')).toBeVisible()

  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  await goTo(page, 'Rollouts', 'Pins')
  await act(page, 'Set pin', {
    Name: 'debugging',
    Family: 'logs',
    Agent: 'agent-000001',
    Reason: 'Incident',
    'Until (UTC)': tomorrow,
  })
  await expect(link(page.getByRole('row', { name: /^debugging active/ }), 'agent-000001')).toBeVisible()
  await act(page, 'Remove')
  await expect(page.getByText('No pins')).toBeVisible()
})
