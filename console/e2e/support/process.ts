import { spawn } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'

const OUTPUT_MAX = 100_000

type Program = 'muster' | 'muster-loadtest' | 'opampsupervisor'

/** A program that `tests/interop/build` makes. */
export function interop(name: string): string {
  const directory = process.env.MUSTER_INTEROP_DIR
  if (!directory) throw new Error('Set MUSTER_INTEROP_DIR to the directory that tests/interop/build prints.')
  return resolve(directory, name)
}

function binary(name: Program): string {
  if (name === 'opampsupervisor') return interop(name)
  const muster = process.env.MUSTER_BIN
  if (!muster) throw new Error('Set MUSTER_BIN to a muster binary that has muster-loadtest beside it.')
  return resolve(name === 'muster' ? muster : (process.env.MUSTER_LOADTEST_BIN ?? join(dirname(muster), name)))
}

export function start(name: Program, args: string[], env: Record<string, string> = {}) {
  // The developer's own server and token must not reach the child.
  const inherited = Object.entries(process.env).filter(([key]) => !/^(MUSTER|OTEL)_/.test(key))
  const child = spawn(binary(name), args, {
    env: { ...Object.fromEntries(inherited), ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  let running = true
  const append = (chunk: Buffer | Error) => (output = (output + chunk.toString()).slice(-OUTPUT_MAX))
  child.stdout.on('data', append)
  child.stderr.on('data', append)
  child.on('error', append)
  const closed = new Promise((done) => child.on('close', done)).then(() => (running = false))
  return {
    output: () => output,
    running: () => running,
    /** Waits for the end, and returns the output. */
    ended: () => closed.then(() => output),
    async stop(signal: NodeJS.Signals = 'SIGKILL') {
      child.kill(signal)
      await closed
    },
  }
}

export type Process = ReturnType<typeof start>
