import { parseDocument } from 'yaml'
import { Protection, type LeakCounts, type LeakVerdict, type OverlayLeaks } from '../gen/muster/v1/leaks_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../gen/muster/v1/types_pb'
import { count, parseUtc, plural, withTimes } from './format'
import { isOpen } from './rollout'
import { leakLabel, protectionStatus, type Status } from './status'

const HOUR_MS = 3_600_000n
const DAY_MS = 24n * HOUR_MS

export const CUSTOM = 'dates'
export const PERIODS = [
  { key: '5m', label: 'last 5 minutes', ms: HOUR_MS / 12n },
  { key: '15m', label: 'last 15 minutes', ms: HOUR_MS / 4n },
  { key: '', label: 'last hour', ms: HOUR_MS },
  { key: '1d', label: 'last 24 hours', ms: DAY_MS },
  { key: '7d', label: 'last 7 days', ms: 7n * DAY_MS },
  { key: '30d', label: 'last 30 days', ms: 30n * DAY_MS },
  { key: '90d', label: 'last 90 days', ms: 90n * DAY_MS },
  { key: '365d', label: 'last year', ms: 365n * DAY_MS },
]

/** As in a request. */
export interface Period {
  periodMs: bigint
  sinceMs?: bigint
  untilMs?: bigint
}

const isDay = (value: string) => /^\d{4}-\d\d-\d\d$/.test(value)

/** The Unix time at which a period begins, or 0. The URL has a time in UTC, or a day. */
export const startMs = (first: string) => parseUtc(isDay(first) ? `${first}T00:00` : first)

/** The same for its end. A day without a time is included. */
export const endMs = (last: string) => (isDay(last) && startMs(last) > 0n ? startMs(last) + DAY_MS : startMs(last))

/** `first` and `last` count only for CUSTOM. Without a start, the period is a day long. */
export function toPeriod(key: string, first: string, last: string, nowMs: number): Period {
  if (key !== CUSTOM) return { periodMs: PERIODS.find((period) => period.key === key)?.ms ?? HOUR_MS }
  const endsNow = isDay(last) && endMs(last) > nowMs
  return { periodMs: DAY_MS, sinceMs: startMs(first), untilMs: endsNow ? 0n : endMs(last) }
}

/** Whether the period begins before masking only because the server widened it to the stored resolution. */
export const isWidenedPastMasking = ({ verdict, period }: OverlayLeaks, { sinceMs = 0n }: Period) =>
  Boolean(verdict && period && period.fromMs < verdict.fromMs && verdict.fromMs <= sinceMs)

export const isRecent = ({ periodMs }: Period) => periodMs <= HOUR_MS

/** Protection for only a part of the period is not shown as success. */
const verdictTone = ({ protection, incomplete }: LeakVerdict) =>
  protection === Protection.PROTECTED && incomplete ? 'warn' : protectionStatus(protection).tone

/** The server's sentence in its colour. */
export const headline = ({ verdict }: OverlayLeaks): Status =>
  verdict ? { label: withTimes(verdict.headline), tone: verdictTone(verdict) } : { label: '', tone: 'muted' }

/** `1 leaking, 2 clean`. */
export const describeAgents = (counts: LeakCounts | undefined) =>
  (counts?.statuses ?? []).map(({ status, agents }) => `${count(agents)} ${leakLabel(status)}`).join(', ')

export const matchedShare = ({ matched, examined }: LeakCounts) =>
  `${count(matched)} of ${plural(examined, 'examined record')} matched`

/** `12 email in logs, 3 card in traces`. */
export const describeMatches = (counts: LeakCounts | undefined) =>
  (counts?.signals ?? [])
    .flatMap(({ signal, patterns }) =>
      Object.entries(patterns).map(([pattern, matched]) => `${count(matched)} ${pattern} in ${signal}`),
    )
    .join(', ')

const percent = new Intl.NumberFormat('en-US', { style: 'percent', maximumSignificantDigits: 2 })
const tiny = new Intl.NumberFormat('en-US', { style: 'percent', notation: 'scientific', maximumSignificantDigits: 2 })

/** `peak` is that of an axis, whose labels are scientific only if their zeros would not fit. */
export const shareLabel = (share: number, peak = 0) =>
  (share > 0 && peak > 0 && peak < 1e-6 ? tiny : percent).format(share)

/** Whether an overlay's newest rollout replaces `version`. The counts can be older than its completion. */
export const replacesVersion = (rollout: Rollout, version: bigint) =>
  rollout.to !== version && (isOpen(rollout) || rollout.rolloutState === RolloutState.COMPLETED)

export type SensitiveAction = 'count' | 'mask'

/** An overlay's manifest with another `spec.sensitive.action`. */
export function withAction(yaml: string, action: SensitiveAction): string {
  const document = parseDocument(yaml)
  if (!document.hasIn(['spec', 'sensitive'])) throw new Error('The latest revision of this overlay has no patterns.')
  document.setIn(['spec', 'sensitive', 'action'], action)
  return document.toString({ lineWidth: 0 })
}
