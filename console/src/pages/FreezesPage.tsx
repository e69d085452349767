import { call, rpc } from '../api/client'
import { useApi } from '../api/query'
import { Chips } from '../components/Chips'
import type { Freeze } from '../gen/muster/v1/governance_pb'
import { Permission, WindowState } from '../gen/muster/v1/types_pb'
import { parseUtc, timestamp } from '../model/format'
import { splitList } from '../model/labels'
import { windowStatus } from '../model/status'
import { Action } from '../ui/Action'
import { Badge } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { TextField } from '../ui/fields'
import { useUrlState } from '../ui/hooks'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Page } from '../ui/Page'
import { PAGE_SIZE, Pager } from '../ui/Pager'
import { Tabs, useTab } from '../ui/Tabs'

const VIEWS = { current: 'Current', all: 'Include ended' }

const COLUMNS: Column<Freeze>[] = [
  { header: 'Freeze', cell: ({ name }) => <strong>{name}</strong> },
  { header: 'Status', cell: ({ freezeState }) => <Badge {...windowStatus(freezeState)} /> },
  { header: 'Families', cell: ({ families }) => (families.length > 0 ? <Chips items={families} /> : 'all') },
  { header: 'From', cell: ({ fromMs }) => timestamp(fromMs) },
  { header: 'Until', cell: ({ untilMs }) => timestamp(untilMs) },
  { header: 'Reason', layout: 'wrap', cell: ({ reason }) => reason },
  { header: 'By', cell: ({ createdBy }) => createdBy },
  {
    header: 'Actions',
    layout: 'actions',
    cell: ({ name, freezeState }) => (
      <Action
        label="End"
        title={`End the freeze ${name}`}
        description="Rollouts that wait for it start their next wave."
        permission={Permission.FREEZE}
        disabledReason={freezeState === WindowState.ENDED ? 'The freeze has ended.' : undefined}
        run={async ({ idempotencyKey }) => {
          await call(rpc.endFreeze, { name, idempotencyKey })
          return `Ended the freeze ${name}.`
        }}
      />
    ),
  },
]

export default function FreezesPage() {
  const query = useApi(rpc.listFreezes, {
    past: useTab('view', VIEWS) === 'all',
    pageSize: PAGE_SIZE,
    pageToken: useUrlState().get('page'),
  })
  return (
    <Page
      title="Freezes"
      description="No wave starts during a freeze. Rollbacks and urgent plans ignore it."
      actions={
        <>
          <Tabs compact label="View" param="view" options={VIEWS} />
          <NewFreeze />
        </>
      }
    >
      <div className="card">
        <Loaded query={query}>
          {({ freezes, nextPageToken }) => (
            <>
              <DataTable
                stack
                label="Freezes"
                rows={freezes}
                columns={COLUMNS}
                rowId={({ name }) => name}
                empty={<Empty title="No freezes">Rollouts can start waves at any time.</Empty>}
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function NewFreeze() {
  return (
    <Action
      label="Set freeze"
      variant="primary"
      title="Set a freeze"
      description="This replaces any freeze with the same name."
      permission={Permission.FREEZE}
      run={async ({ value, idempotencyKey }) => {
        const { name } = await call(rpc.setFreeze, {
          name: value('name'),
          reason: value('reason'),
          fromMs: parseUtc(value('from')),
          untilMs: parseUtc(value('until')),
          families: splitList(value('families')),
          idempotencyKey,
        })
        return `Set the freeze ${name}.`
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <TextField label="Reason" name="reason" required />
      <TextField label="From (UTC)" name="from" type="datetime-local" hint="Leave empty to start now." />
      <TextField label="Until (UTC)" name="until" type="datetime-local" required />
      <TextField label="Families" name="families" hint="Names, separated by commas. Leave empty for all." />
    </Action>
  )
}
