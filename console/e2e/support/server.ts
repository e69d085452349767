import { randomInt } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { DescService } from '@bufbuild/protobuf'
import { createClient } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'
import { expect } from '@playwright/test'
import { AdminService } from '../../src/gen/muster/v1/admin_pb'
import { AgentService } from '../../src/gen/muster/v1/agents_pb'
import { FamilyService } from '../../src/gen/muster/v1/families_pb'
import { RolloutService } from '../../src/gen/muster/v1/rollouts_pb'
import { RolloutState } from '../../src/gen/muster/v1/types_pb'
import { start, type Process } from './process'

export const OFTEN = { intervals: [100] }

const usedPorts = new Set<number>()

// Each worker has a range of its own, since a port is not bound while its server starts or restarts.
const PORTS_PER_WORKER = 2_000
const FIRST_PORT = 10_000 + Number(process.env.TEST_PARALLEL_INDEX ?? 0) * PORTS_PER_WORKER

/** Stays below the ephemeral range, so that no outgoing connection takes the port while the server restarts. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(FIRST_PORT, FIRST_PORT + PORTS_PER_WORKER)
    if (usedPorts.has(port)) continue
    usedPorts.add(port)

    const probe = createServer()
    const free = await new Promise((done) => {
      probe.once('error', () => done(false)).listen(port, '127.0.0.1', () => probe.close(() => done(true)))
    })
    if (free) return port
  }
}

/** A real server in a temporary directory, and an admin's API client for arranging tests. */
export class Server {
  adminToken = ''
  private process?: Process
  private readonly others: Process[] = []

  private constructor(
    private readonly directory: string,
    private readonly apiAddress: string,
    private readonly opampAddress: string,
    private readonly requireTokens: boolean,
    private readonly agentInterval: string,
  ) {}

  /** Simulated agents check in every second. */
  static async create(requireTokens: boolean, agentInterval = '1s') {
    const directory = await mkdtemp(join(tmpdir(), 'muster-console-'))
    return new Server(
      directory,
      `127.0.0.1:${await freePort()}`,
      `127.0.0.1:${await freePort()}`,
      requireTokens,
      agentInterval,
    )
  }

  get url() {
    return `http://${this.apiAddress}`
  }

  get opampUrl() {
    return `http://${this.opampAddress}/v1/opamp`
  }

  get log() {
    return [this.process, ...this.others].map((child) => child?.output()).join('\n')
  }

  /** `sso` is the content of `--sso-config`. A cluster has one node behind one gateway. `candidate` is a script
   * that stands for a newer collector. */
  async start({ sso, clustered = false, candidate }: { sso?: object; clustered?: boolean; candidate?: string } = {}) {
    const data = join(this.directory, 'data')
    const tokens = this.requireTokens ? ['--require-tokens'] : []
    // No agent counts as lost during a test, however slow the machine is.
    const state = [
      `--data-dir=${data}`,
      `--agent-interval=${this.agentInterval}`,
      '--lost-after=100',
      '--webhook-hosts=127.0.0.1',
    ]
    const edge = [`--api-listen=${this.apiAddress}`, `--opamp-listen=${this.opampAddress}`, ...tokens]
    if (sso) {
      const file = join(this.directory, 'sso.json')
      await writeFile(file, JSON.stringify(sso))
      edge.push(`--sso-config=${file}`)
    }
    if (candidate) {
      const file = join(this.directory, 'otelcol')
      await writeFile(file, candidate, { mode: 0o700 })
      state.push(`--otelcol-candidate=${file}`, '--package-hosts=127.0.0.1')
    }
    let command = ['serve', ...state]
    if (clustered) {
      const address = `127.0.0.1:${await freePort()}`
      const node = ['node', '--cluster=test', '--id=1', `--listen=${address}`, `--founders=1=${address}`]
      this.others.push(start('muster', [...node, ...state, ...tokens]))
      command = ['gateway', '--cluster=test', `--nodes=${address}`]
    }
    const server = start('muster', [...command, ...edge])
    this.process = server
    const ready = async () => {
      if (!server.running()) throw new Error(`The server exited:\n${server.output()}`)
      try {
        if (this.requireTokens) this.adminToken = (await readFile(join(data, 'admin.token'), 'utf8')).trim()
        await this.api(AgentService).listAgents({})
        return (await fetch(`${this.url}/readyz`)).status
      } catch (error) {
        return String(error)
      }
    }
    await expect.poll(ready, OFTEN).toBe(200)
  }

  async kill() {
    await this.process?.stop()
  }

  async dispose() {
    await Promise.all([this.kill(), ...this.others.map((other) => other.stop())])
    await rm(this.directory, { recursive: true, force: true })
  }

  /** A client that acts as the admin, unless `token` is given. */
  api<S extends DescService>(service: S, token = this.adminToken) {
    const transport = createGrpcWebTransport({
      baseUrl: this.url,
      interceptors: [
        (next) => (request) => {
          if (token) request.header.set('authorization', `Bearer ${token}`)
          return next(request)
        },
      ],
    })
    return createClient(service, transport)
  }

  async operatorToken(role: 'viewer' | 'editor' | 'approver' | 'admin', name: string = role) {
    return (await this.api(AdminService).createToken({ name, kind: 'operator', role })).secret
  }

  /** Starts simulated agents and waits until all are healthy. `script` assigns them behaviours. */
  async simulate(roles: Record<string, number>, script = 'agents: []') {
    const scriptFile = join(this.directory, 'script.yaml')
    await writeFile(scriptFile, script)
    const token = this.requireTokens && (await this.api(AdminService).createToken({ name: 'fleet', kind: 'agent' }))
    const counts = Object.entries(roles).map((role) => role.join('='))
    const args = ['run', `--server=${this.opampUrl}`, `--roles=${counts.join()}`, `--script=${scriptFile}`]
    const timing = ['--transport=ws', '--interval=1s', '--ramp=100ms', '--apply-timeout=1s', '--duration=10m']
    this.others.push(
      start('muster-loadtest', [...args, ...timing], token ? { MUSTER_LOADTEST_TOKEN: token.secret } : {}),
    )

    const healthy = async () => Number((await this.api(AgentService).listAgents({ state: 'healthy' })).total)
    await expect.poll(healthy, OFTEN).toBe(Object.values(roles).reduce((total, count) => total + count))
  }

  async apply(yaml: string, source = '') {
    await this.api(FamilyService).apply({ manifests: [{ path: 'test.yaml', yaml }], source })
  }

  /** Rolls out a family's latest revision and waits until it is stable. */
  async rollOut(family: string, plan: string, limits: { timeout?: number } = {}) {
    const rollouts = this.api(RolloutService)
    const { id } = await rollouts.startRollout({ family, plan })
    await expect
      .poll(async () => (await rollouts.getRollout({ id })).rolloutState, { ...OFTEN, ...limits })
      .toBe(RolloutState.COMPLETED)
    return id
  }
}
