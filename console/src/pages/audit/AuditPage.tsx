import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { Unreadable } from '../../components/Unreadable'
import type { AuditEntry } from '../../gen/muster/v1/admin_pb'
import { parseUtc, printable, shortHash, timestamp } from '../../model/format'
import { lookup } from '../../model/labels'
import { paths } from '../../paths'
import { DataTable, type Column } from '../../ui/DataTable'
import { FilterField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Tabs, useTab } from '../../ui/Tabs'
import { ExportAudit } from './ExportAudit'
import { VerifyAudit } from './VerifyAudit'

const VIEWS = { operators: 'Operators', all: 'All events' }
const KINDS = {
  '': 'All objects',
  'family/': 'Families',
  'overlay/': 'Overlays',
  'secret/': 'Secrets',
  'tenant/': 'Tenants',
  'rollout/': 'Rollouts',
  'agent/': 'Agents',
}

const OBJECT_PAGES = new Map<string, (name: string) => string>([
  ['agent', paths.agent],
  ['family', paths.family],
  ['overlay', paths.overlay],
  ['secret', paths.secret],
  ['tenant', paths.tenant],
  ['rollout', paths.rollout],
])

function AuditObject({ object, agentNames }: { object: string; agentNames: Record<string, string> }) {
  const [kind = '', ...rest] = object.split('/')
  const name = rest.join('/')
  const to = name && OBJECT_PAGES.get(kind)?.(name)
  return to ? (
    <Link to={to} title={object}>
      {kind === 'agent' ? `agent/${lookup(agentNames, name) ?? `…${name.slice(-8)}`}` : object}
    </Link>
  ) : (
    object
  )
}

function Detail({ entry }: { entry: AuditEntry }) {
  return (
    <>
      {printable(entry.detail)}
      {entry.revision > 1n && (
        <Link
          className="block"
          to={paths.family(entry.object.replace(/^family\//, ''), { tab: 'changes', revision: entry.revision })}
        >
          Show the diff
        </Link>
      )}
    </>
  )
}

const columns = (agentNames: Record<string, string>): Column<AuditEntry>[] => [
  { header: 'Time', cell: ({ atMs }) => <span className="muted">{timestamp(atMs)}</span> },
  { header: 'Actor', cell: ({ actor }) => actor },
  { header: 'Action', cell: ({ action }) => <code>{action}</code> },
  { header: 'Object', cell: ({ object }) => <AuditObject object={object} agentNames={agentNames} /> },
  { header: 'Detail', layout: 'wrap', cell: (entry) => <Detail entry={entry} /> },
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
  const operatorsOnly = useTab('view', VIEWS) === 'operators'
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
      operatorsOnly,
      allowPartial: true,
    },
    // Operators' events are rare, so finding a page of them can read every partition's whole log.
    { keepPrevious: true, poll: operatorsOnly ? POLL.slow : POLL.normal },
  )
  const filter = (key: string) => ({ value: url.get(key), onApply: (value: string) => url.set({ [key]: value }) })
  return (
    <Page
      title="Audit"
      description={
        operatorsOnly
          ? 'What operators did, newest first.'
          : 'Operator actions, rollout steps and offers, newest first.'
      }
      actions={
        <>
          <Tabs compact label="View" param="view" options={VIEWS} />
          <Tabs compact label="Kind of object" param="object" options={KINDS} />
          <ExportAudit since={url.get('since')} until={url.get('until')} />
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
          {({ entries, nextPageToken, agentNames }) => (
            <>
              <DataTable
                stack
                label="Audit events"
                rows={entries}
                columns={columns(agentNames)}
                rowId={({ group, seq }) => `${group}/${seq}`}
                empty={
                  <Empty title={operatorsOnly ? 'No operator action matches' : 'No events match'}>
                    {operatorsOnly && (
                      <Link to={url.href({ view: 'all' })}>Include the events of agents and the controller</Link>
                    )}
                  </Empty>
                }
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}
