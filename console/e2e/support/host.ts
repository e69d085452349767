import { appendFile, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expect } from '@playwright/test'
import { AgentService } from '../../src/gen/muster/v1/agents_pb'
import { interop, start } from './process'
import { freePort, OFTEN, type Server } from './server'

interface Logs {
  resourceLogs: { scopeLogs: { logRecords: unknown[] }[] }[]
}

/** Takes OTLP logs as uncompressed JSON, and counts the records. */
export async function startBackend() {
  const port = await freePort()
  let records = 0
  const server = createServer((request, response) => {
    void json(request).then((body) => {
      const scopes = (body as Logs).resourceLogs.flatMap(({ scopeLogs }) => scopeLogs)
      records += scopes.flatMap(({ logRecords }) => logRecords).length
      response.setHeader('content-type', 'application/json').end('{}')
    })
  }).listen(port, '127.0.0.1')

  return {
    url: `http://127.0.0.1:${port}`,
    records: () => records,
    stop() {
      server.close()
      server.closeAllConnections()
    },
  }
}

/**
 * A real Supervisor and collector with `role = agent`. Its config can use LOG_DIR and METRICS_PORT. Five times a second,
 * each file of `lines` in that directory gets its lines.
 */
export async function startHost(server: Server, name: string, lines: () => Record<string, string[]>) {
  const directory = await mkdtemp(join(tmpdir(), 'muster-host-'))

  // Until it has a config, every collector would want port 8888.
  const local = join(directory, 'local.yaml')
  await writeFile(local, 'service: {telemetry: {metrics: {level: none}}}')
  const config = await start('muster', [
    ...['supervisor-config', '--version=0.158', `--endpoint=${server.opampUrl.replace('http', 'ws')}`],
    ...[`--executable=${interop('otelcol-test')}`, `--storage=${join(directory, 'storage')}`],
    ...[`--collector-arg=--config=${local}`, '--attribute=role=agent', `--attribute=host.name=${name}`],
  ]).ended()
  await writeFile(join(directory, 'supervisor.yaml'), config)

  const env = { LOG_DIR: directory, METRICS_PORT: String(await freePort()) }
  const supervisor = start('opampsupervisor', ['--config', join(directory, 'supervisor.yaml')], env)
  const writer = setInterval(() => {
    for (const [file, added] of Object.entries(lines()))
      void appendFile(join(directory, file), added.map((line) => `${line}\n`).join(''))
  }, 200)

  async function stop() {
    clearInterval(writer)
    await supervisor.stop('SIGINT')
    await rm(directory, { recursive: true, force: true })
  }

  try {
    const healthy = async () => (await server.api(AgentService).listAgents({ text: name, state: 'healthy' })).total
    await expect.poll(healthy, { ...OFTEN, message: 'a healthy agent' }).toBe(1n)
    await writeFile(local, '{}')
  } catch (error) {
    await stop()
    throw new Error(supervisor.output(), { cause: error })
  }
  return { stop }
}
