/// <reference types="vitest/config" />
import { defineConfig } from 'vite'

const server = process.env.MUSTER_SERVER ?? 'http://127.0.0.1:4321'

export default defineConfig({
  publicDir: false,
  build: {
    // The content security policy allows no `data:` fonts.
    assetsInlineLimit: 0,
    reportCompressedSize: false,
    // Libraries mark modules "use client", which means nothing without server rendering.
    rolldownOptions: { onLog: (level, log, report) => log.code !== 'MODULE_LEVEL_DIRECTIVE' && report(level, log) },
  },
  server: { proxy: { '^/muster\\.v1\\.': server } },
  test: { include: ['src/**/*.test.ts'] },
})
