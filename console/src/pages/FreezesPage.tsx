import { useState } from 'react'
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
import { Select, TextField } from '../ui/fields'
import { useUrlState } from '../ui/hooks'
import { Loaded } from '../ui/Loaded'
import { Empty } from '../ui/Notice'
import { Page } from '../ui/Page'
import { PAGE_SIZE, Pager } from '../ui/Pager'
import { Tabs, useTab } from '../ui/Tabs'

const VIEWS = { current: 'Current', all: 'Include ended' }

const DAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun']

function Period({ freeze }: { freeze: Freeze }) {
  const { weekly, fromMs, untilMs, windowFromMs, windowUntilMs, freezeState } = freeze
  if (!weekly) return `${timestamp(fromMs)} to ${timestamp(untilMs)}`
  const window =
    freezeState === WindowState.ACTIVE
      ? `This window ends ${timestamp(windowUntilMs)}`
      : freezeState === WindowState.SCHEDULED && windowFromMs > 0n && `Next from ${timestamp(windowFromMs)}`
  const end = untilMs > 0n && `${freezeState === WindowState.ENDED ? 'Ended' : 'Repeats until'} ${timestamp(untilMs)}`
  return (
    <>
      Every {weekly.start} to {weekly.end}, {weekly.timeZone}
      <small className="block">{[window, end].filter(Boolean).join('. ')}</small>
    </>
  )
}

const COLUMNS: Column<Freeze>[] = [
  { header: 'Freeze', cell: ({ name }) => <strong>{name}</strong> },
  { header: 'Status', cell: ({ freezeState }) => <Badge {...windowStatus(freezeState)} /> },
  { header: 'Families', cell: ({ families }) => (families.length > 0 ? <Chips items={families} /> : 'all') },
  { header: 'When', layout: 'wrap', cell: (freeze) => <Period freeze={freeze} /> },
  { header: 'Reason', layout: 'wrap', cell: ({ reason }) => reason },
  { header: 'By', cell: ({ createdBy }) => createdBy },
  {
    header: 'Actions',
    layout: 'actions',
    cell: ({ name, freezeState, weekly }) => (
      <Action
        label="End"
        title={`End the freeze ${name}`}
        description={`${weekly ? 'It ends for good, and does not return next week. ' : ''}Rollouts that wait for it start their next wave.`}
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
      description="No wave starts during a freeze. Rollbacks, urgent masking and break-glass pass it."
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

function PeriodFields() {
  const [weekly, setWeekly] = useState(false)
  return (
    <>
      <Select
        label="Repeats"
        name="repeats"
        options={[
          ['once', 'Never'],
          ['weekly', 'Every week'],
        ]}
        onChange={(event) => setWeekly(event.target.value === 'weekly')}
      />
      {weekly && (
        <>
          <div className="filters">
            <Select label="Start day" name="startDay" options={DAYS} defaultValue="Fri" />
            <TextField label="Start time" name="startTime" type="time" defaultValue="16:00" required />
            <Select label="End day" name="endDay" options={DAYS} defaultValue="Mon" />
            <TextField label="End time" name="endTime" type="time" defaultValue="08:00" required />
          </div>
          <TextField
            label="Time zone"
            name="timeZone"
            list="time-zones"
            hint="An IANA name. The window follows its daylight saving time."
            defaultValue={Intl.DateTimeFormat().resolvedOptions().timeZone}
            required
          />
          <datalist id="time-zones">
            {Intl.supportedValuesOf('timeZone').map((zone) => (
              <option key={zone} value={zone} />
            ))}
          </datalist>
        </>
      )}
      <div className="filters">
        <TextField label="From (UTC)" name="from" type="datetime-local" hint="Leave empty to start now." />
        <TextField
          label="Until (UTC)"
          name="until"
          type="datetime-local"
          hint={weekly ? 'Leave empty for no end.' : undefined}
          required={!weekly}
        />
      </div>
    </>
  )
}

function NewFreeze() {
  return (
    <Action
      label="Set freeze"
      command="freeze"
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
          weekly:
            value('repeats') === 'weekly'
              ? {
                  start: `${value('startDay')} ${value('startTime')}`,
                  end: `${value('endDay')} ${value('endTime')}`,
                  timeZone: value('timeZone'),
                }
              : undefined,
          idempotencyKey,
        })
        return `Set the freeze ${name}.`
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <TextField label="Reason" name="reason" required />
      <PeriodFields />
      <TextField label="Families" name="families" hint="Names, separated by commas. Leave empty for all." />
    </Action>
  )
}
