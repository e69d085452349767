import { setTimeout as sleep } from 'node:timers/promises'
import { INTERVAL_S, type Fleet } from './fleet'
import { progress } from './progress'
import { replay, type Call } from './replay'
import { mean, quantile, round, spread } from './stats'

const CONSOLES = 20
const PAIRS = 4
const TURN_MS = 10_000
const SAMPLE_MS = 1000
/** The load generator's clock starts a little after its process does. */
const CLOCK_MARGIN_MS = 250

const METHOD =
  `The RPCs of real open pages were recorded in Chromium. A light client replays the polls of ${CONSOLES} such pages at ` +
  `the recorded intervals, because ${CONSOLES} browser pages would take the server's CPU. One rollout to the whole ` +
  `family waits at a manual check in all turns. Each agent polls over HTTP every ${INTERVAL_S} s on its own timer. ` +
  "muster-loadtest reports a p99 for each second, and a turn's p99 is the mean of those."

/** Compares check-in latency with and without open consoles, in alternating turns. Stops the fleet's agents. */
export async function measureCheckIns(fleet: Fleet, calls: Call[]) {
  const copies = CONSOLES / new Set(calls.map(({ page }) => page)).size
  const turns: { open: boolean; fromMs: number }[] = []
  const rpcMs: number[] = []
  for (let pair = 0; pair < PAIRS; pair++) {
    // Swapping the order cancels a steady drift.
    for (const open of pair % 2 === 0 ? [false, true] : [true, false]) {
      progress(`check-ins, round ${pair + 1} of ${PAIRS}: ${open ? CONSOLES : 'no'} consoles`)
      turns.push({ open, fromMs: performance.now() })
      const [durations] = await Promise.all([
        replay(open ? calls : [], copies, pair * TURN_MS, TURN_MS),
        sleep(TURN_MS),
      ])
      rpcMs.push(...durations)
    }
  }

  const samples = await fleet.finish()
  const during = ({ fromMs }: { fromMs: number }) =>
    samples.filter(({ endMs }) => endMs - SAMPLE_MS >= fromMs && endMs + CLOCK_MARGIN_MS <= fromMs + TURN_MS)
  const p99sMs = (open: boolean) =>
    turns.filter((turn) => turn.open === open).map((turn) => mean(during(turn).map(({ p99_us }) => p99_us / 1000)))
  const [none, consoles] = [p99sMs(false), p99sMs(true)]
  const measured = turns.flatMap(during)
  const errors = measured.map((sample) => sample.errors)

  return {
    method: METHOD,
    consoles: CONSOLES,
    turn_s: TURN_MS / 1000,
    per_second: round(mean(measured.map((sample) => sample.check_ins_per_second))),
    errors: Math.max(...errors) - Math.min(...errors),
    p99_ms_without: spread(none),
    p99_ms_with: spread(consoles),
    increase_percent: spread(consoles.map((p99, pair) => (p99 / (none[pair] ?? NaN) - 1) * 100)),
    rpcs_per_second: round(rpcMs.length / ((PAIRS * TURN_MS) / 1000)),
    rpc_p99_ms: round(quantile(rpcMs, 0.99)),
    recorded: calls.map(({ page, url, everyMs }) => ({
      page,
      rpc: url.split('/').at(-1),
      every_s: everyMs ? round(everyMs / 1000) : null,
    })),
  }
}
