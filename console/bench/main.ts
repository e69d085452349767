// The browser's part of `scripts/bench console`, which starts the server and the agents. Prints one JSON object.
//
//   npm run --silent bench -- URL FAMILY ROLLOUT ROUNDS
import { setTimeout as sleep } from 'node:timers/promises'
import { createClient } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { chromium } from '@playwright/test'
import { launchOptions } from '../e2e/support/browser'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { paths, type AgentFilter } from '../src/paths'
import { measureCatalog } from './catalog'
import { record, replay, type Call } from './replay'

const CONSOLES = 20
const TURN_MS = 10_000

const [url = '', family = '', rollout = '', roundsText = ''] = process.argv.slice(2)
const rounds = Number(roundsText)
if (!(rounds > 0)) throw new Error('Run this through `scripts/bench console`.')

const api = createClient(AgentService, createGrpcWebTransport({ baseUrl: url, defaultTimeoutMs: 60_000 }))
const list = (filter: AgentFilter) => api.listAgents({ ...filter, pageSize: 1 })
const count = async (filter: AgentFilter) => Number((await list(filter)).total)

/** Closes the browser before it returns, so that it takes no CPU from the check-ins. */
async function inBrowser() {
  const browser = await chromium.launch(launchOptions)
  try {
    const [agent] = (await list({ family })).agents
    if (!agent) throw new Error(`The family ${family} has no agents.`)
    const calls = await record(browser, {
      overview: url,
      catalog: url + paths.agents(),
      agent: url + paths.agent(agent.uid),
      family: url + paths.family(family),
      rollout: url + paths.rollout(rollout),
    })
    const fleet = { url, family, agents: await count({}), count }
    const catalog = []
    for (let round = 0; round < rounds; round++) catalog.push(await measureCatalog(browser, fleet))
    return { calls, catalog }
  } finally {
    await browser.close()
  }
}

/** Alternates turns with and without open consoles, and returns their times. */
async function takeTurns(calls: Call[]) {
  const copies = CONSOLES / new Set(calls.map(({ page }) => page)).size
  const turns = []
  for (let round = 0; round < rounds; round++) {
    // Swapping the order cancels a steady drift.
    for (const consoles of round % 2 === 0 ? [false, true] : [true, false]) {
      const startMs = Date.now()
      await Promise.all([replay(consoles ? calls : [], copies, round * TURN_MS, TURN_MS), sleep(TURN_MS)])
      turns.push({ consoles, startMs, endMs: startMs + TURN_MS })
    }
  }
  return turns
}

const { calls, catalog } = await inBrowser()
console.log(JSON.stringify({ catalog, turns: await takeTurns(calls) }))
