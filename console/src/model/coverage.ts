import { GapKind, HostListFormat, type CoverageCounts, type Expectation } from '../gen/muster/v1/coverage_pb'
import { plural } from './format'
import { gapStatus } from './status'

/** `id` is the field of CoverageCounts and the value in the URL. */
export const GAPS = [
  { id: 'missing', kind: GapKind.MISSING, note: 'not in the inventory' },
  { id: 'silent', kind: GapKind.SILENT, note: 'lost, stopped or unhealthy' },
  { id: 'outdated', kind: GapKind.OUTDATED, note: 'old version or config' },
  { id: 'unmanaged', kind: GapKind.UNMANAGED, note: 'no family owns it' },
] as const

export const gapCount = (counts: CoverageCounts | undefined) =>
  GAPS.reduce((total, { id }) => total + (counts?.[id] ?? 0n), 0n)

export const coverageSegments = (counts: CoverageCounts | undefined) => [
  { label: 'covered', tone: 'ok' as const, value: counts?.covered ?? 0n },
  ...GAPS.map(({ id, kind }) => ({ ...gapStatus(kind), value: counts?.[id] ?? 0n })),
]

const SOURCES: Partial<Record<HostListFormat, string>> = {
  [HostListFormat.TEXT]: 'a text file',
  [HostListFormat.TABLE]: 'a table',
  [HostListFormat.KUBERNETES]: 'a Kubernetes node list',
}

export const expectedLabel = ({ format, expected }: Pick<Expectation, 'format' | 'expected'>) =>
  format === HostListFormat.UNSPECIFIED
    ? `At least ${plural(expected, 'agent')}`
    : `${plural(expected, 'host')} from ${SOURCES[format] ?? 'a file'}`
