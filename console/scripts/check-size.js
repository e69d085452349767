// Fails the build when the JavaScript that index.html loads exceeds the budget.
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'

const LIMIT_BYTES = 300_000

const dist = new URL('../dist/', import.meta.url)
const html = readFileSync(new URL('index.html', dist), 'utf8')
const scripts = new Set(html.match(/assets\/[^"]+\.js/g))
if (scripts.size === 0) throw new Error('dist/index.html loads no script')

let bytes = 0
for (const script of scripts) bytes += gzipSync(readFileSync(new URL(script, dist))).length

console.log(`Initial JavaScript: ${(bytes / 1000).toFixed(1)} KB gzipped (limit ${LIMIT_BYTES / 1000} KB)`)
if (bytes > LIMIT_BYTES) {
  console.error('The initial JavaScript is over the limit. Load the new code from a lazy route.')
  process.exitCode = 1
}
