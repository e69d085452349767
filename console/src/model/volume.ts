import { VolumeBy, type Volume, type VolumeRow } from '../gen/muster/v1/usage_pb'
import { csvLine, type CsvValue } from './csv'
import { count, timestamp } from './format'

/** By the value of the URL parameter `by`. `failed` is the heading of that column, whose meaning depends on the row. */
export const GROUPINGS = {
  team: { label: 'Team', by: VolumeBy.TEAM, failed: 'Lost' },
  source: { label: 'Source', by: VolumeBy.SOURCE, failed: 'Refused' },
  destination: { label: 'Destination', by: VolumeBy.DESTINATION, failed: 'Lost' },
}
export type Grouping = keyof typeof GROUPINGS

export const PERIOD_DAYS = [1, 7, 30, 90]
const DEFAULT_DAYS = 7

export const parseDays = (value: string) => PERIOD_DAYS.find((days) => String(days) === value) ?? DEFAULT_DAYS

export const hasPrevious = ({ fromMs, previousFromMs }: Volume) => previousFromMs < fromMs

/** A row is new only if the period before is stored. Rounding never makes a row that still sends look stopped. */
export function describeChange({ change, records }: VolumeRow, volume: Volume): string {
  if (change === undefined) return hasPrevious(volume) && records > 0n ? 'new' : '–'
  const percent = Math.max(Math.round(change * 100), records > 0n ? -99 : -100)
  return percent === 0 ? '0%' : `${percent > 0 ? '+' : '−'}${count(Math.abs(percent))}%`
}

export const describePeriod = (volume: Volume) =>
  `Since ${timestamp(volume.fromMs)}. ` +
  (hasPrevious(volume)
    ? `Change compares records per second with the period that began ${timestamp(volume.previousFromMs)}.`
    : 'Nothing earlier is stored, so there is no change to show.')

const isoTime = (ms: bigint) => new Date(Number(ms)).toISOString()

/** Every line has its period, so that several exports can be joined. What is not counted is empty, and not zero. */
export function volumeCsv({ rows, fromMs, toMs, previousFromMs }: Volume, grouping: Grouping): string[] {
  const isTeam = grouping === 'team'
  const fields: Record<string, (row: VolumeRow) => CsvValue | undefined> = {
    ...(!isTeam && { [grouping]: ({ name }: VolumeRow) => name }),
    team: ({ team }) => team,
    family: ({ family }) => family,
    signal: ({ signal }) => signal,
    records: ({ records }) => records,
    ...(isTeam && { dropped: ({ dropped }: VolumeRow) => dropped }),
    failed: ({ failed }) => failed,
    bytes: ({ bytes }) => bytes,
    previous_records: ({ previousRecords }) => previousRecords,
    previous_bytes: ({ previousBytes }) => previousBytes,
    change: ({ change }) => change,
    previous_from: () => isoTime(previousFromMs),
    from: () => isoTime(fromMs),
    to: () => isoTime(toMs),
  }
  const line = (row: VolumeRow) => csvLine(Object.values(fields).map((field) => field(row) ?? ''))
  return [csvLine(Object.keys(fields)), ...rows.map(line)]
}
