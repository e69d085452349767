import { call, rpc } from '../../api/client'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { CatalogChangeKind, type CatalogChange } from '../../gen/muster/v1/proof_pb'
import { timestamp } from '../../model/format'
import { differences, firstFilledPage } from '../../model/history'
import { enumLabel, type Tone } from '../../model/status'
import { Badge } from '../../ui/Badge'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { EntryName, IncompleteHistory } from './parts'

const TONES: Partial<Record<CatalogChangeKind, Tone>> = {
  [CatalogChangeKind.ADDED]: 'ok',
  [CatalogChangeKind.REMOVED]: 'bad',
  [CatalogChangeKind.CONFIG]: 'info',
  [CatalogChangeKind.VERSION]: 'info',
  [CatalogChangeKind.UNKNOWN]: 'warn',
}

const COLUMNS: Column<CatalogChange>[] = [
  { header: 'Agent', cell: ({ after }) => <EntryName entry={after} /> },
  {
    header: 'Changes',
    layout: 'wrap',
    cell: (change) => (
      <ul className="changes">
        {differences(change).map(({ kind, from, to }) => (
          <li key={kind}>
            <Badge label={enumLabel(CatalogChangeKind, kind)} tone={TONES[kind] ?? 'muted'} />
            <span>
              <span className="muted">{from} →</span> {to}
            </span>
          </li>
        ))}
      </ul>
    ),
  },
]

/** A `toMs` of 0 means the current time. */
export function CatalogDiff({ fromMs, toMs, selector }: { fromMs: bigint; toMs: bigint; selector: string }) {
  const page = useUrlState().get('page')
  const query = usePolled(
    namedQuery(rpc.diffCatalog.name, [String(fromMs), String(toMs), selector, page], (signal) =>
      firstFilledPage(
        page,
        (pageToken) => call(rpc.diffCatalog, { fromMs, toMs, selector, pageSize: PAGE_SIZE, pageToken }, signal),
        ({ changes }) => changes,
      ),
    ),
    { poll: POLL.never },
  )
  const { data } = query
  return (
    <Card title="Changed agents" aside={data && `${timestamp(data.fromMs)} to ${timestamp(data.toMs)}`} flush>
      <Loaded query={query}>
        {({ changes, nextPageToken, historyFromMs }) => (
          <>
            <IncompleteHistory atMs={fromMs} historyFromMs={historyFromMs} />
            <DataTable
              stack
              label="Changed agents"
              rows={changes}
              columns={COLUMNS}
              rowId={(_, index) => String(index)}
              empty={
                <Empty title={page ? 'No more changes' : 'No changes'}>
                  Only the two times are compared, so a change that was undone in between does not appear.
                </Empty>
              }
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
