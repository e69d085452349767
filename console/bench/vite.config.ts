import { defineConfig } from 'vite'

// Node 20 cannot run TypeScript, so `npm run bench` bundles the benchmark first.
export default defineConfig({
  logLevel: 'error',
  publicDir: false,
  build: {
    ssr: 'bench/main.ts',
    outDir: 'node_modules/.cache/bench',
    rolldownOptions: { output: { entryFileNames: 'main.mjs' } },
  },
})
