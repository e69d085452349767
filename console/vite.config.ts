import { defineConfig } from 'vite'

const server = process.env.MUSTER_SERVER ?? 'http://127.0.0.1:4321'

export default defineConfig({
  publicDir: false,
  build: {
    // The content security policy allows no `data:` fonts.
    assetsInlineLimit: 0,
    reportCompressedSize: false,
  },
  server: { proxy: { '^/muster\\.v1\\.': server } },
})
