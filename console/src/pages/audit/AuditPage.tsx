import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { Unreadable } from '../../components/Unreadable'
import type { AuditEntry } from '../../gen/muster/v1/admin_pb'
import { parseUtc, shortHash, timestamp } from '../../model/format'
import { paths } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { FilterField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Tabs } from '../../ui/Tabs'
import { VerifyAudit } from './VerifyAudit'

const KINDS = { '': 'All', 'family/': 'Families', 'overlay/': 'Overlays', 'rollout/': 'Rollouts', 'agent/': 'Agents' }

const OBJECT_PAGES = new Map<string, (name: string) => string>([
  ['agent', paths.agent],
  ['family', paths.family],
  ['overlay', paths.overlay],
  ['rollout', paths.rollout],
])

function AuditObject({ object }: { object: string }) {
  const [kind = '', ...rest] = object.split('/')
  const name = rest.join('/')
  const to = name && OBJECT_PAGES.get(kind)?.(name)
  return to ? (
    <Link to={to} title={object}>
      {kind === 'agent' ? `agent/…${name.slice(-8)}` : object}
    </Link>
  ) : (
    object
  )
}

const COLUMNS: Column<AuditEntry>[] = [
  { header: 'Time', cell: ({ atMs }) => <span className="muted">{timestamp(atMs)}</span> },
  { header: 'Actor', cell: ({ actor }) => actor },
  { header: 'Action', cell: ({ action }) => <code>{action}</code> },
  { header: 'Object', cell: ({ object }) => <AuditObject object={object} /> },
  { header: 'Detail', layout: 'wrap', cell: ({ detail }) => detail },
  {
    header: 'Hash',
    cell: ({ group, seq, hash }) => (
      <code className="muted" title={`${group} entry ${seq}: ${hash}`}>
        {shortHash(hash)}
      </code>
    ),
  },
]

export default function AuditPage() {
  const url = useUrlState()
  const query = useApi(
    rpc.listAudit,
    {
      object: url.get('object'),
      actor: url.get('actor'),
      action: url.get('action'),
      sinceMs: parseUtc(url.get('since')),
      untilMs: parseUtc(url.get('until')),
      limit: PAGE_SIZE,
      pageToken: url.get('page'),
      allowPartial: true,
    },
    { keepPrevious: true },
  )
  const filter = (key: string) => ({ value: url.get(key), onApply: (value: string) => url.set({ [key]: value }) })
  return (
    <Page
      title="Audit"
      description="Operator actions, rollout steps and offers, newest first."
      actions={
        <>
          <Tabs compact label="Kind of object" param="object" options={KINDS} />
          <VerifyAudit />
        </>
      }
    >
      <div className="filters" role="search">
        <FilterField label="Object starts with" placeholder="family/" {...filter('object')} />
        <FilterField label="Action starts with" placeholder="rollout." {...filter('action')} />
        <FilterField label="Actor" {...filter('actor')} />
        <FilterField label="From (UTC)" type="datetime-local" {...filter('since')} />
        <FilterField label="Until (UTC)" type="datetime-local" {...filter('until')} />
      </div>
      <Unreadable partitions={query.data?.unreadable} items="events" />
      <div className="card">
        <Loaded query={query}>
          {({ entries, nextPageToken }) => (
            <>
              <DataTable
                stack
                label="Audit events"
                rows={entries}
                columns={COLUMNS}
                rowId={({ group, seq }) => `${group}/${seq}`}
                empty={<Empty title="No events match" />}
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}
