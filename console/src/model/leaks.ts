import { parseDocument } from 'yaml'
import { LeakStatus, type LeakCounts, type OverlayLeaks } from '../gen/muster/v1/leaks_pb'
import { count, plural, sum } from './format'
import type { Status } from './status'

const { LEAKING, LEAKED, UNCOUNTED, BLIND, WAITING, IDLE } = LeakStatus

export const VIOLATIONS = [LEAKING, LEAKED]
export const NOT_VERIFIED = [UNCOUNTED, BLIND, WAITING, IDLE]

export const agentsWith = (counts: LeakCounts | undefined, wanted: LeakStatus[]) =>
  sum((counts?.statuses ?? []).filter(({ status }) => wanted.includes(status)).map(({ agents }) => agents))

/** The verdict in one sentence. Zero matches are good news only if every agent was verified. */
export function headline({ total, masks }: OverlayLeaks): Status {
  if (!total?.examined) return { label: 'No record was examined', tone: 'muted' }
  const sample = total.samplePercent < 100 ? `, in a sample of ${total.samplePercent}%` : ''
  const label = `${count(total.matched)} of ${plural(total.examined, 'examined record')} matched${sample}`
  if (total.matched > 0n) return { label, tone: masks && agentsWith(total, VIOLATIONS) > 0n ? 'bad' : 'warn' }
  return { label, tone: agentsWith(total, NOT_VERIFIED) > 0n ? 'info' : 'ok' }
}

/** `12 email in logs, 3 card in traces`. */
export const describeMatches = (counts: LeakCounts | undefined) =>
  (counts?.signals ?? [])
    .flatMap(({ signal, patterns }) =>
      Object.entries(patterns).map(([pattern, matched]) => `${count(matched)} ${pattern} in ${signal}`),
    )
    .join(', ')

/** An overlay's manifest with another `spec.sensitive.action`. */
export function withAction(yaml: string, action: 'count' | 'mask'): string {
  const document = parseDocument(yaml)
  if (!document.hasIn(['spec', 'sensitive'])) throw new Error('The latest version of this overlay has no patterns.')
  document.setIn(['spec', 'sensitive', 'action'], action)
  return document.toString({ lineWidth: 0 })
}

export const countingOverlay = (name: string, owner: string, patterns: string[]) =>
  JSON.stringify({
    apiVersion: 'muster/v1',
    kind: 'Overlay',
    metadata: { name, ...(owner && { owner }) },
    spec: { sensitive: { action: 'count', patterns } },
  })
