/// <reference types="vitest/config" />
import { appendFileSync, readFileSync } from 'node:fs'
import { defineConfig, type Plugin } from 'vite'

const server = process.env.MUSTER_SERVER ?? 'http://127.0.0.1:4321'

const LICENSES = 'assets/licenses.txt'

/** Vite lists the licences of bundled JavaScript only, and the fonts come in through CSS. */
const fontLicenses: Plugin = {
  name: 'font-licenses',
  writeBundle() {
    for (const font of ['@fontsource-variable/inter', '@fontsource-variable/jetbrains-mono']) {
      appendFileSync(`dist/${LICENSES}`, `\n## ${font}\n\n${readFileSync(`node_modules/${font}/LICENSE`, 'utf8')}`)
    }
  },
}

export default defineConfig({
  plugins: [fontLicenses],
  publicDir: false,
  build: {
    // The content security policy allows no `data:` fonts.
    assetsInlineLimit: 0,
    license: { fileName: LICENSES },
    // scripts/check-size.js enforces the size budget.
    reportCompressedSize: false,
    chunkSizeWarningLimit: Infinity,
    // Libraries mark modules "use client", which means nothing without server rendering.
    rolldownOptions: { onLog: (level, log, report) => log.code !== 'MODULE_LEVEL_DIRECTIVE' && report(level, log) },
  },
  server: {
    fs: { allow: ['.', '../deploy/overlays', '../docs'] },
    proxy: { '^/muster\\.v1\\.': server, '/auth/config': server, '/console/opamp': server },
  },
  // The tested modules are pure, so the test files can share a worker.
  test: { include: ['src/**/*.test.ts'], isolate: false },
})
