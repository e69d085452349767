import { defineConfig } from '@playwright/test'
import { LAPTOP, launchOptions } from './e2e/support/browser'

export default defineConfig({
  testDir: 'e2e',
  workers: 2,
  retries: 0,
  forbidOnly: true,
  reporter: 'list',
  // Tests wait for conditions, so these limits cost time only when something is broken.
  timeout: 300_000,
  expect: { timeout: 60_000 },
  use: {
    actionTimeout: 60_000,
    viewport: LAPTOP,
    reducedMotion: 'reduce',
    screenshot: 'only-on-failure',
    launchOptions,
  },
  projects: [
    { name: 'e2e', testMatch: '*.spec.ts' },
    { name: 'collectors', testMatch: 'collectors.ts' },
    { name: 'screenshots', testMatch: 'screenshots.ts' },
    { name: 'timing', testMatch: 'timing.ts' },
  ],
})
