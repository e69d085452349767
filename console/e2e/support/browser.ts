import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

const directories = (process.env.PATH ?? '').split(delimiter)
const chromium = ['chromium-headless-shell', 'chromium']
  .flatMap((name) => directories.map((directory) => join(directory, name)))
  .find(existsSync)
if (!chromium) throw new Error('chromium is not on PATH. On Debian, run: apt-get install chromium')

export const launchOptions = {
  executablePath: chromium,
  args: [
    '--disable-gpu',
    '--disable-quic',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
  ],
}

export const LAPTOP = { width: 1366, height: 860 }
