import { act, button, goTo, heading, link } from './support/console'
import { expect, test } from './support/test'

test('a new install guides to the first agent, and the catalog survives a server restart', async ({ page, server }) => {
  await page.goto('/')
  await expect(page.getByText('Waiting for the first agent')).toBeVisible()
  await server.simulate({ agent: 3 })
  await link(page, 'View agents').click()
  await expect(heading(page, '3 agents')).toBeVisible()
  await page.getByRole('checkbox', { name: 'Select agent-000001' }).click()

  await server.kill()
  await expect(page.getByText('Reconnecting')).toBeVisible()
  await expect(link(page, 'agent-000001')).toBeVisible()

  await server.start()
  await expect(page.getByText('Reconnecting')).toBeHidden()
  await expect(page.getByText('Not updated since')).toHaveCount(0)

  await act(page, 'Label', { 'Set labels': 'tier=gold' })
  await page.getByRole('combobox', { name: 'Selector' }).fill('tier = gold')
  await page.keyboard.press('Enter')
  await expect(heading(page, '1 agent')).toBeVisible()

  await goTo(page, 'Settings', 'Cluster')
  await expect(page.getByText('The cluster is healthy')).toBeVisible()
  await server.kill()
  await expect(page.getByText("The cluster's status is unknown")).toBeVisible()
  await goTo(page, 'Rollouts', 'Pins')
  await expect(heading(page, 'This page could not be loaded')).toBeVisible()
  await expect(button(page, 'Reload')).toBeVisible()
})
