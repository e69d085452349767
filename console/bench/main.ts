// Prints progress to stderr and one JSON object to stdout. A missed target is listed in `missed` and does not fail the run.
import { chromium } from '@playwright/test'
import { launchOptions } from '../e2e/support/browser'
import { paths } from '../src/paths'
import { measureCatalog } from './catalog'
import { measureCheckIns } from './checkIns'
import { FAMILY, Fleet } from './fleet'
import { progress } from './progress'
import { record } from './replay'
import { round, spread } from './stats'

const ROUNDS = 5
const AGENTS_MIN = 100
const TARGETS = { catalog_usable_ms: 1000, filter_ms: 300, check_in_increase_percent: 20 }

const agents = Number(process.env.BENCH_CONSOLE_AGENTS ?? 100_000)
if (!Number.isInteger(agents) || agents < AGENTS_MIN)
  throw new Error(`BENCH_CONSOLE_AGENTS must be a whole number of at least ${AGENTS_MIN}.`)

/** Closes the browser before it returns, so that it takes no CPU from the check-ins. */
async function inBrowser(fleet: Fleet, rollout: string) {
  const browser = await chromium.launch(launchOptions)
  try {
    progress('recording the requests of open pages')
    const [agent] = (await fleet.list({ family: FAMILY })).agents
    if (!agent) throw new Error(`The family ${FAMILY} has no agents.`)
    const calls = await record(browser, {
      overview: fleet.url,
      catalog: fleet.url + paths.agents(),
      agent: fleet.url + paths.agent(agent.uid),
      family: fleet.url + paths.family(FAMILY),
      rollout: fleet.url + paths.rollout(rollout),
    })

    const rounds = []
    for (let index = 1; index <= ROUNDS; index++) {
      const times = await measureCatalog(browser, fleet)
      const shown = Object.entries(times).map(([name, ms]) => `${name} ${ms.toFixed(0)} ms`)
      progress(`catalog, round ${index} of ${ROUNDS}: ${shown.join(', ')}`)
      rounds.push(times)
    }
    return { calls, rounds, version: browser.version() }
  } finally {
    await browser.close()
  }
}

const fleet = await Fleet.create(agents)
process.on('exit', () => fleet.dispose())
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))

await fleet.start()
const { calls, rounds, version } = await inBrowser(fleet, await fleet.holdRollout())
const checkIns = await measureCheckIns(fleet, calls)
fleet.dispose()

const usable = spread(rounds.map((times) => times.usable))
const filters = {
  selector: spread(rounds.map((times) => times.selector)),
  text: spread(rounds.map((times) => times.text)),
  facet: spread(rounds.map((times) => times.facet)),
}
const figures: typeof TARGETS = {
  catalog_usable_ms: usable.median,
  filter_ms: Math.max(...Object.values(filters).map(({ median }) => median)),
  check_in_increase_percent: checkIns.increase_percent.median,
}
const names = Object.keys(TARGETS) as (keyof typeof TARGETS)[]
const result = {
  agents,
  chromium: version,
  seconds: round(performance.now() / 1000),
  figures,
  targets: TARGETS,
  // A figure that is not a number counts as missed.
  missed: names.filter((name) => !(figures[name] <= TARGETS[name])),
  catalog_usable_ms: usable,
  filter_ms: filters,
  check_ins: checkIns,
}
console.log(JSON.stringify(result, null, 2))
