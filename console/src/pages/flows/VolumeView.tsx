import { Download } from 'lucide-react'
import { useReadsFleet } from '../../api/caller'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { FamilyFilter } from '../../components/FamilyFilter'
import { FamilyLink } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import type { Volume, VolumeRow } from '../../gen/muster/v1/usage_pb'
import { count, plural, printable } from '../../model/format'
import { bytes, BYTES_HINT } from '../../model/usage'
import {
  describeChange,
  describePeriod,
  GROUPINGS,
  parseDays,
  PERIOD_DAYS,
  volumeCsv,
  type Grouping,
} from '../../model/volume'
import { Button } from '../../ui/Button'
import type { Column } from '../../ui/DataTable'
import { download } from '../../ui/download'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { LongTable } from '../../ui/LongTable'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { useTab } from '../../ui/Tabs'

const LABELS = Object.fromEntries(Object.entries(GROUPINGS).map(([key, { label }]) => [key, label]))

/** Keeps `by`, `days` and `family` in the URL. */
export function VolumeView() {
  const url = useUrlState()
  const grouping = useTab('by', LABELS) as Grouping
  const days = parseDays(url.get('days'))
  const request = { by: GROUPINGS[grouping].by, days, family: url.get('family') }
  const query = useApi(rpc.getVolume, request, { poll: POLL.slow })
  return (
    <>
      <div className="filters" role="search">
        <Select
          label="By"
          options={Object.entries(LABELS)}
          value={grouping}
          onChange={(event) => url.set({ by: event.target.value })}
        />
        <Select
          label="Period"
          options={PERIOD_DAYS.map((it): [string, string] => [String(it), it === 1 ? 'Today' : plural(it, 'day')])}
          value={days}
          onChange={(event) => url.set({ days: event.target.value })}
        />
        <FamilyFilter />
      </div>
      <Loaded query={query}>{(volume) => <Report volume={volume} grouping={grouping} days={days} />}</Loaded>
    </>
  )
}

function exportBlocker({ rows, unreadable }: Volume): string | undefined {
  if (unreadable.length > 0) return 'Some partitions cannot be read, so the export would be incomplete.'
  return rows.length === 0 ? 'There is nothing to export.' : undefined
}

function Report({ volume, grouping, days }: { volume: Volume; grouping: Grouping; days: number }) {
  const { rows, omitted, unreadable } = volume
  const title = `Volume by ${grouping}`
  const readsFleet = useReadsFleet()
  const save = () => download(`volume-by-${grouping}-${days}d.csv`, 'text/csv', volumeCsv(volume, grouping))
  return (
    <>
      <Unreadable partitions={unreadable} items="records" />
      <Card
        title={title}
        flush
        aside={
          <Button disabledReason={exportBlocker(volume)} onClick={save}>
            <Download aria-hidden />
            Export CSV
          </Button>
        }
      >
        <LongTable
          label={title}
          rows={rows}
          rowId={({ team, family, name, signal }) => JSON.stringify([team, family, name, signal])}
          columns={columns(volume, grouping)}
          empty={<Empty title="No records in this period">Volume comes from the collectors' own metrics.</Empty>}
        />
      </Card>
      {omitted > 0n && (
        <p className="muted">The table and the export leave out {plural(omitted, 'smaller row')}. Choose a family.</p>
      )}
      {rows.length > 0 && <p className="muted">{describePeriod(volume)}</p>}
      {readsFleet && grouping === 'destination' && rows.some((row) => row.records > 0n && row.bytes === undefined) && (
        <p className="muted">
          <Message text={BYTES_HINT} />
        </p>
      )}
    </>
  )
}

const total = (header: string, value: (row: VolumeRow) => bigint): Column<VolumeRow> => ({
  header,
  layout: 'number',
  cell: (row) => count(value(row)),
})

function columns(volume: Volume, grouping: Grouping): Column<VolumeRow>[] {
  const { label, failed } = GROUPINGS[grouping]
  const all: (Column<VolumeRow> | false)[] = [
    grouping !== 'team' && { header: label, layout: 'wrap', cell: ({ name }) => printable(name) },
    { header: 'Team', cell: ({ team }) => printable(team) || <span className="muted">none</span> },
    { header: 'Family', cell: ({ family }) => family && <FamilyLink name={family} /> },
    { header: 'Signal', cell: ({ signal }) => signal },
    total('Records', ({ records }) => records),
    { header: 'Change', layout: 'number', cell: (row) => describeChange(row, volume) },
    grouping === 'team' && total('Filtered out', ({ dropped }) => dropped),
    total(failed, (row) => row.failed),
    { header: 'Bytes', layout: 'number', cell: (row) => (row.bytes === undefined ? '–' : bytes(Number(row.bytes))) },
  ]
  return all.filter((column) => column !== false)
}
