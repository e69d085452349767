type Numeric = number | bigint

const integers = new Intl.NumberFormat('en-US')

export const count = (value: Numeric) => integers.format(value)

export const plural = (value: Numeric, noun: string, nouns = `${noun}s`) =>
  `${count(value)} ${Number(value) === 1 ? noun : nouns}`

export const share = (part: Numeric, whole: Numeric) => (Number(whole) > 0 ? Number(part) / Number(whole) : 0)

/** Rounds down, so that 100% means all. */
export function percent(part: Numeric, whole: Numeric): string {
  const tenths = Number(whole) > 0 ? Math.floor((Number(part) * 1000) / Number(whole)) : 0
  return tenths === 0 && part > 0 ? '<0.1%' : `${tenths / 10}%`
}

export const sum = (values: bigint[]) => values.reduce((total, value) => total + value, 0n)

const UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
  ['s', 1],
] as const

/** The largest `precision` units, such as `1h 30m`. */
export function duration(ms: Numeric, precision = 2): string {
  if (ms > 0 && ms < 1000) return `${Math.round(Number(ms))}ms`
  let seconds = Math.floor(Number(ms) / 1000)
  const first = UNITS.findIndex(([, size]) => seconds >= size)
  if (first < 0) return '0s'
  const parts = []
  for (const [unit, size] of UNITS.slice(first, first + precision)) {
    if (seconds >= size) parts.push(`${Math.floor(seconds / size)}${unit}`)
    seconds %= size
  }
  return parts.join(' ')
}

export function ago(ms: Numeric): string {
  const elapsed = Number(ms)
  if (Math.abs(elapsed) < 2000) return 'just now'
  return elapsed > 0 ? `${duration(elapsed, 1)} ago` : `in ${duration(-elapsed)}`
}

/** UTC, like the CLI. */
export function timestamp(ms: Numeric): string {
  const date = new Date(Number(ms))
  // Agents report some of these times, and `toISOString` throws on one that is out of range.
  return Number.isNaN(date.getTime()) ? 'invalid time' : `${date.toISOString().slice(0, -5).replace('T', ' ')} UTC`
}

/** The Unix time of a `datetime-local` value read as UTC, or 0. */
export const parseUtc = (value: string) => BigInt(Math.max(0, Date.parse(`${value}Z`) || 0))

/** The `datetime-local` value of a Unix time, in UTC. */
export const utcInput = (ms: number) => new Date(ms).toISOString().slice(0, 19)

/** A revision number from the URL, or 0. */
export const parseRevision = (value: string) => (/^\d{1,18}$/.test(value) ? BigInt(value) : 0n)

export const revision = (number: bigint) => (number > 0n ? `r${number}` : 'none')

export const shortHash = (hash: string) => hash.slice(0, 12)

/** Shows the RFC 3339 times in a server's text like every other time. */
export const withTimes = (text: string) =>
  text.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => timestamp(Date.parse(time)))

export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

/** A server's message as a sentence. A revision such as `r7` keeps its case. */
export const sentence = (text: string) => (/^r\d/.test(text) ? text : capitalize(text))

/** Drops a terminal's colour codes, and spells out the characters that would reorder or hide an agent's text. */
export const printable = (text: string) =>
  text
    // eslint-disable-next-line no-control-regex -- A colour code begins with ESC.
    .replace(/\x1b\[[\d;]*m/g, '')
    .replace(/(?![\t\r\n])[\p{Cc}\p{Bidi_Control}]/gu, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, '0')}`)
