import { useState } from 'react'
import { Link } from 'react-router'
import { AgentActions } from '../../components/AgentActions'
import { Unreadable } from '../../components/Unreadable'
import { count, plural } from '../../model/format'
import type { AgentFilter } from '../../paths'
import { Button } from '../../ui/Button'
import { DataTable } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Pager } from '../../ui/Pager'
import { ColumnPicker } from './ColumnPicker'
import { chosenColumns } from './columns'
import { ExportCsv } from './ExportCsv'
import { useAgentRows } from './useAgentRows'

const SELECTED_MAX = 1000

export function AgentList({ filter }: { filter: AgentFilter }) {
  const url = useUrlState()
  const [selected, setSelected] = useState<string[] | 'all'>([])
  const { ids, request, query } = useAgentRows(filter)
  const columns = chosenColumns(ids)
  const total = query.data?.total ?? 0n
  const selectedCount = selected === 'all' ? total : selected.length
  // Bulk calls take a selector and none of the other filters, so with those they would reach agents that are not listed.
  const onlySelector = Object.keys(filter).every((key) => key === 'selector')

  return (
    <>
      <Unreadable partitions={query.data?.unreadablePartitions ?? 0n} />
      <div className="card">
        <header>
          <h2 aria-live="polite">{query.data ? plural(total, 'agent') : 'Agents'}</h2>
          <div className="row">
            <ColumnPicker ids={ids} onChange={(next) => url.set({ columns: next.join(',') || 'name' })} />
            <ExportCsv request={request} columns={columns} total={total} />
          </div>
        </header>
        <Loaded query={query}>
          {({ agents, nextPageToken }) => (
            <>
              <DataTable
                label="Agents"
                rows={agents}
                columns={columns}
                rowId={({ uid }) => uid}
                sort={{ value: request.sort || 'name', onChange: (sort) => url.set({ sort }) }}
                selection={{
                  ids: selected === 'all' ? agents.map(({ uid }) => uid) : selected,
                  onChange: (uids) => setSelected(uids.slice(0, SELECTED_MAX)),
                  rowName: ({ name }) => name,
                }}
                empty={
                  Object.keys(filter).length > 0 ? (
                    <Empty title="No agents match">Change or clear the filters.</Empty>
                  ) : (
                    <Empty title="No agents yet">
                      <Link to="/connect">Connect a collector</Link> to get started.
                    </Empty>
                  )
                }
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </div>
      {selectedCount > 0 && (
        <div className="bulk-bar" role="group" aria-label="Bulk actions">
          <strong>{count(selectedCount)} selected</strong>
          {selectedCount < total && (
            <Button
              variant="quiet"
              disabledReason={
                onlySelector ? undefined : 'Only a selector can address all matching agents. Remove the other filters.'
              }
              onClick={() => setSelected('all')}
            >
              Select all {count(total)}
            </Button>
          )}
          <Button variant="quiet" onClick={() => setSelected([])}>
            Deselect
          </Button>
          <span className="grow" />
          <AgentActions
            target={selected === 'all' ? { selector: filter.selector ?? '*' } : { uids: selected }}
            subject={plural(selectedCount, 'agent')}
            onForgotten={() => setSelected([])}
          />
        </div>
      )}
    </>
  )
}
