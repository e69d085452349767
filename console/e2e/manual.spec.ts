import { expectAccessible, loadAxe } from './support/axe'
import { heading, link } from './support/console'
import { expect, test } from './support/test'

test('a page links to its guide, and the guide to others', async ({ page }) => {
  await page.goto('/flows')
  await page.goto((await link(page, 'Help').getAttribute('href')) ?? '')
  await expect(heading(page, 'See where data goes')).toBeVisible()
  await loadAxe(page)
  await expectAccessible(page, 'manual')
  await link(page, 'Contents').click()
  await page
    .getByRole('link', { name: /^concepts$/i })
    .first()
    .click()
  await expect(heading(page, 'Concepts')).toBeVisible()
})
