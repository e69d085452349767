import { button, card, heading, link } from './support/console'
import { family, plan } from './support/manifests'
import { expect, test } from './support/test'

test('logs without redaction are found, and fall to zero during a rollout', async ({ page, server }) => {
  await server.simulate({ agent: 3 })
  await server.apply(`${plan('quick')}---\n${family()}`)
  await server.rollOut('logs', 'quick')
  const facets = page.getByRole('complementary', { name: 'Facets' })

  await page.goto('/agents?selector=rolle+!%3D+gateway')
  await expect(page.getByText('No agent has the key rolle')).toBeVisible()
  await facets.getByLabel('Lacks').fill('processor:redaction')
  await facets.getByLabel('Signal').selectOption('logs')
  await button(facets, 'Find').click()
  await expect(page).toHaveURL(/lacks=processor%3Aredaction&pipeline=logs/)
  await expect(heading(page, '3 agents')).toBeVisible()

  await server.apply(family({ processors: 'redaction, batch' }))
  await server.rollOut('logs', 'quick')
  await expect(heading(page, '0 agents')).toBeVisible()

  await facets.getByLabel('Lacks').fill('')
  await facets.getByLabel('Has').fill('processor:redaction, exporter:debug')
  await button(facets, 'Find').click()
  await expect(heading(page, '3 agents')).toBeVisible()

  await page.goto('/agents?lacks=processor:memory_limiter&pipeline=logs')
  await link(page, 'Fix with an overlay').click()
  await expect(page.getByRole('textbox', { name: 'Manifest' })).toContainText('processor: memory_limiter/overlay')
  await expect(card(page, 'Validation')).toContainText('No problems found')
  await expect(button(page, 'Save')).toBeEnabled()
})
