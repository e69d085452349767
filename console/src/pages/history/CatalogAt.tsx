import { Link } from 'react-router'
import { call, rpc } from '../../api/client'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { Registration, type CatalogEntry } from '../../gen/muster/v1/proof_pb'
import { timestamp } from '../../model/format'
import { configLabel, firstFilledPage, registrationLabel } from '../../model/history'
import { transitionTone, type Status } from '../../model/status'
import { paths } from '../../paths'
import { Badge, Dot } from '../../ui/Badge'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { EntryName, IncompleteHistory } from './parts'

const note = ({ agent }: CatalogEntry) => (agent?.ran ? `Still ran ${agent.ran}` : agent?.note)

function health(entry: CatalogEntry): Status {
  const { link, health: reported } = entry.agent ?? {}
  if (entry.registration !== Registration.REGISTERED) return { label: registrationLabel(entry), tone: 'muted' }
  if (link !== 'connected' || !reported) return { label: link || 'unknown', tone: 'muted' }
  return { label: reported, tone: transitionTone(reported) }
}

const COLUMNS: Column<CatalogEntry>[] = [
  { header: 'Agent', cell: (entry) => <EntryName entry={entry} /> },
  { header: 'Health', cell: (entry) => <Dot {...health(entry)} /> },
  {
    header: 'Status',
    cell: ({ agent }) => agent?.state && <Badge label={agent.state} tone={transitionTone(agent.state)} />,
  },
  {
    header: 'Config',
    cell: (entry) =>
      entry.agent?.family ? (
        <Link to={paths.family(entry.agent.family, { revision: entry.agent.revision })}>{configLabel(entry)}</Link>
      ) : (
        <span className="muted">{configLabel(entry)}</span>
      ),
  },
  { header: 'Version', cell: ({ version }) => version },
  { header: 'Status since', cell: ({ agent }) => (agent?.sinceMs ? timestamp(agent.sinceMs) : '') },
  { header: 'Note', layout: 'wrap', cell: note },
]

export function CatalogAt({ atMs, selector }: { atMs: bigint; selector: string }) {
  const page = useUrlState().get('page')
  const query = usePolled(
    namedQuery(rpc.listCatalog.name, [String(atMs), selector, page], (signal) =>
      firstFilledPage(
        page,
        (pageToken) => call(rpc.listCatalog, { atMs, selector, pageSize: PAGE_SIZE, pageToken }, signal),
        ({ entries }) => entries,
      ),
    ),
    { poll: POLL.never },
  )
  return (
    <Card title={`Agents at ${timestamp(query.data?.atMs ?? atMs)}`} flush>
      <Loaded query={query}>
        {({ entries, nextPageToken, historyFromMs }) => (
          <>
            <IncompleteHistory atMs={atMs} historyFromMs={historyFromMs} />
            <DataTable
              label="Agents"
              rows={entries}
              columns={COLUMNS.filter(({ cell }) => cell !== note || entries.some(note))}
              rowId={(_, index) => String(index)}
              empty={
                <Empty title={page ? 'No more agents' : 'No agents at this time'}>
                  {!page && `No ${selector && 'matching '}agent was registered. Choose a later time.`}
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
