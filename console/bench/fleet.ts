import { mkdtempSync, rmSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createClient } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { family, plan } from '../e2e/support/manifests'
import { start, type Process } from '../e2e/support/process'
import { freePort } from '../e2e/support/server'
import { AgentService } from '../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../src/gen/muster/v1/families_pb'
import { RolloutService } from '../src/gen/muster/v1/rollouts_pb'
import { RolloutState } from '../src/gen/muster/v1/types_pb'
import type { AgentFilter } from '../src/paths'
import { progress } from './progress'

export const FAMILY = 'logs'
export const INTERVAL_S = 30

/** They make the first revision stable, so that the other agents join the family as they register. */
const FIRST_AGENTS = 10
/** These match no family, so that the family facet narrows the list. */
const GATEWAY_SHARE = 0.02
const CONNECTIONS = 256
const WAIT_MS = 150_000

const HELD_WAVE = '{size: 1, gate: {checks: [converged, {person: operator}]}}'
const SCRIPT = 'agents: [{role: gateway, every: 10, does: [{unhealthy_after: {after: 1s}}]}]'

/** One second of `muster-loadtest run --json`. `errors` is the total so far. */
export interface Sample {
  at_seconds: number
  connected: number
  check_ins_per_second: number
  p99_us: number
  errors: number
}

/** A server on loopback, and simulated agents that keep polling it. */
export class Fleet {
  readonly url: string
  private readonly directory = mkdtempSync(join(tmpdir(), 'muster-console-bench-'))
  private readonly processes: Process[] = []
  private readonly transport
  private load?: { process: Process; startedMs: number }

  private constructor(
    readonly agents: number,
    private readonly apiAddress: string,
    private readonly opampAddress: string,
  ) {
    this.url = `http://${apiAddress}`
    this.transport = createGrpcWebTransport({ baseUrl: this.url, defaultTimeoutMs: 60_000 })
  }

  static async create(agents: number) {
    return new Fleet(agents, `127.0.0.1:${await freePort(12_000)}`, `127.0.0.1:${await freePort(22_000)}`)
  }

  list(filter: AgentFilter) {
    return createClient(AgentService, this.transport).listAgents({ ...filter, pageSize: 1 })
  }

  async count(filter: AgentFilter) {
    return Number((await this.list(filter)).total)
  }

  /** Returns once every agent has registered and every member of the family runs its config. */
  async start() {
    const listen = [`--api-listen=${this.apiAddress}`, `--opamp-listen=${this.opampAddress}`]
    this.spawn('muster', ['serve', `--data-dir=${this.directory}/data`, `--agent-interval=${INTERVAL_S}s`, ...listen])
    await this.until('the server is ready', 200, () =>
      fetch(`${this.url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    )

    this.simulate(['--seed=2', `--roles=agent=${FIRST_AGENTS}`, '--transport=ws', '--ramp=100ms'])
    await this.until(
      'the first agents are healthy',
      200,
      async () => (await this.count({ state: 'healthy' })) === FIRST_AGENTS,
    )
    const id = await this.startRollout(`${plan('quick')}---\n${family({ name: FAMILY })}`, 'quick')
    await this.until('the first revision is stable', 200, async () => {
      const { rolloutState } = await createClient(RolloutService, this.transport).getRollout({ id })
      return rolloutState === RolloutState.COMPLETED
    })

    const gateways = Math.ceil(this.agents * GATEWAY_SHARE)
    const members = this.agents - gateways
    await writeFile(`${this.directory}/script.yaml`, SCRIPT)
    const startedMs = performance.now()
    // A ramp of one interval spreads the polls evenly.
    const process = this.simulate([
      `--roles=agent=${members - FIRST_AGENTS},gateway=${gateways}`,
      `--ramp=${INTERVAL_S}s`,
      `--pool=${CONNECTIONS}`,
      `--script=${this.directory}/script.yaml`,
      `--json=${this.directory}/load.json`,
    ])
    this.load = { process, startedMs }
    await this.until('the fleet has converged', 4000, async () => {
      const [registered, converged] = [await this.count({}), await this.count({ state: 'converged' })]
      progress(`${registered} of ${this.agents} agents registered, ${converged} of ${members} members converged`)
      return registered === this.agents && converged === members
    })
  }

  /** Starts a rollout to the whole family that waits at a manual check after one agent. */
  holdRollout() {
    const changed = family({ name: FAMILY, processors: 'redaction, batch' })
    return this.startRollout(`${plan('held', HELD_WAVE)}---\n${changed}`, 'held')
  }

  /** Stops the agents. `endMs` is the end of a sample on the clock of `performance.now()`. */
  async finish() {
    if (!this.load) throw new Error('The fleet was not started.')
    const { process, startedMs } = this.load
    this.checkRunning()
    await process.stop('SIGINT')
    const { samples } = JSON.parse(await readFile(`${this.directory}/load.json`, 'utf8')) as { samples: Sample[] }
    return samples.map((sample) => ({ ...sample, endMs: startedMs + sample.at_seconds * 1000 }))
  }

  /** Synchronous, so that it can run in an `exit` handler. */
  dispose() {
    for (const child of this.processes) void child.stop()
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }

  private async startRollout(yaml: string, plan: string) {
    const families = createClient(FamilyService, this.transport)
    await families.apply({ manifests: [{ path: 'bench.yaml', yaml }] })
    const { id: preview, members: reach } = await families.preview({ family: FAMILY, plan })
    return (await createClient(RolloutService, this.transport).startRollout({ family: FAMILY, plan, preview, reach }))
      .id
  }

  private simulate(args: string[]) {
    const timing = [`--interval=${INTERVAL_S}s`, '--apply-timeout=1s', '--duration=15m']
    return this.spawn('muster-loadtest', ['run', `--server=http://${this.opampAddress}/v1/opamp`, ...timing, ...args])
  }

  private spawn(name: 'muster' | 'muster-loadtest', args: string[]) {
    const child = start(name, args)
    this.processes.push(child)
    return child
  }

  private checkRunning() {
    const exited = this.processes.find((child) => !child.running())
    if (exited) throw new Error(`A process exited:\n${exited.output()}`)
  }

  private async until(what: string, everyMs: number, done: () => Promise<boolean>) {
    const deadline = performance.now() + WAIT_MS
    do {
      if (performance.now() > deadline) throw new Error(`Timed out waiting until ${what}.`)
      await sleep(everyMs)
      this.checkRunning()
    } while (!(await done()))
    progress(what)
  }
}
