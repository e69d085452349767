import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser } from '@playwright/test'
import { LAPTOP } from '../e2e/support/browser'

/** Long enough to see the slowest poll, which is 30 s, repeat. */
const RECORD_MS = 35_000
/** Multiples of this spread evenly over 0 to 1, however many are taken. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/** A request that an open page makes. */
export interface Call {
  page: string
  url: string
  headers: Record<string, string>
  body: Uint8Array<ArrayBuffer>
  /** `undefined` if the page made it only once. */
  everyMs?: number
}

/** Opens the pages side by side and notes each distinct RPC with its interval. `pages` maps names to URLs. */
export async function record(browser: Browser, pages: Record<string, string>): Promise<Call[]> {
  const seen = new Map<string, Call & { timesMs: number[] }>()
  const context = await browser.newContext({ viewport: LAPTOP })
  for (const [name, address] of Object.entries(pages)) {
    const page = await context.newPage()
    page.on('request', (request) => {
      const body = request.postDataBuffer()
      if (!body) return
      const url = request.url()
      const key = `${name} ${url} ${body.toString('hex')}`
      const sent = Object.entries(request.headers())
      const headers = Object.fromEntries(sent.filter(([header]) => /^(content-type|x-grpc|grpc-|muster-)/.test(header)))
      const call = seen.get(key) ?? { page: name, url, headers, body: new Uint8Array(body), timesMs: [] }
      call.timesMs.push(performance.now())
      seen.set(key, call)
    })
    await page.goto(address)
    await page.getByRole('heading', { level: 1 }).waitFor()
  }
  await sleep(RECORD_MS)
  await context.close()

  const calls = [...seen.values()].map(({ timesMs, ...call }): Call => {
    const spanMs = Math.max(...timesMs) - Math.min(...timesMs)
    return { ...call, everyMs: timesMs.length > 1 ? spanMs / (timesMs.length - 1) : undefined }
  })
  const silent = Object.keys(pages).find((name) => !calls.some(({ page, everyMs }) => page === name && everyMs))
  if (silent) throw new Error(`The ${silent} page repeated no request in ${RECORD_MS / 1000} s.`)
  return calls
}

async function send({ url, headers, body }: Call): Promise<void> {
  const response = await fetch(url, { method: 'POST', headers, body, signal: AbortSignal.timeout(60_000) })
  // gRPC-Web puts the status at the end of the body, or in a header if there is no body.
  const tail = Buffer.from(await response.arrayBuffer())
    .subarray(-200)
    .toString('latin1')
  const status = response.headers.get('grpc-status') ?? /grpc-status: ?(\d+)/.exec(tail)?.[1]
  if (status !== '0') throw new Error(`${url} failed with HTTP status ${response.status} and gRPC status ${status}.`)
}

/**
 * Sends the polls of `copies` of each recorded page for `durationMs`, on schedule however slow the responses are.
 * `elapsedMs` is the time already replayed, so that a poll slower than one turn keeps its rate across turns.
 */
export async function replay(calls: Call[], copies: number, elapsedMs: number, durationMs: number): Promise<void> {
  const sent: Promise<void>[] = []
  for (const [index, call] of calls.entries()) {
    if (!call.everyMs) continue
    for (let copy = 0; copy < copies; copy++) {
      const phase = ((index * copies + copy) * GOLDEN_RATIO) % 1
      for (let atMs = phase * call.everyMs - elapsedMs; atMs < durationMs; atMs += call.everyMs) {
        if (atMs >= 0) sent.push(sleep(atMs).then(() => send(call)))
      }
    }
  }
  await Promise.all(sent)
}
