import { useState } from 'react'
import { Link } from 'react-router'
import { AgentActions } from '../../components/AgentActions'
import { Unreadable } from '../../components/Unreadable'
import { count, plural } from '../../model/format'
import { distinctName } from '../../model/names'
import type { AgentFilter } from '../../paths'
import { Button } from '../../ui/Button'
import { DataTable } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty, Notice } from '../../ui/Notice'
import { Pager } from '../../ui/Pager'
import { AddRecipe } from './AddRecipe'
import { ColumnPicker } from './ColumnPicker'
import { chosenColumns, USAGE_PRESET } from './columns'
import { ComponentHint } from './ComponentHint'
import { ExportCsv } from './ExportCsv'
import { FilterNotices } from './FilterNotices'
import { useAgentRows } from './useAgentRows'

const SELECTED_MAX = 1000

function leftOut(agents: bigint, columns: number): string {
  const parts = [agents > 0n && `${plural(agents, 'agent')} without metrics`, columns > 0 && plural(columns, 'column')]
  return parts.some(Boolean) ? `Sorting by usage hides ${parts.filter(Boolean).join(' and ')}.` : ''
}

export function AgentList({ filter }: { filter: AgentFilter }) {
  const url = useUrlState()
  const [selected, setSelected] = useState<string[] | 'all'>([])
  const { ids, shownIds, ranked, cannotRank, request, query } = useAgentRows(filter)
  const columns = chosenColumns(shownIds)
  const unranked = query.data?.withoutUsage ?? 0n
  const total = query.data?.total ?? 0n
  const selectedCount = selected === 'all' ? total + unranked : selected.length
  // Bulk calls take a selector and none of the other filters, so with those they would reach agents that are not listed.
  const selectAllBlocker = Object.keys(filter).some((key) => key !== 'selector')
    ? 'Only a selector can address all matching agents. Remove the other filters.'
    : unranked > 0n
      ? 'The selector also matches agents without metrics. Sort by name first.'
      : undefined

  return (
    <>
      <Unreadable partitions={query.data?.unreadable} />
      <FilterNotices filter={filter} response={query.data} />
      {query.data?.total === 0n && <ComponentHint filter={filter} />}
      {cannotRank && (
        <Notice tone="info" title="Sorted by name">
          Sorting by usage works with a selector and a family. Remove the other filters.
        </Notice>
      )}
      <div className="card">
        <header>
          <h2 aria-live="polite">
            {query.data ? `${plural(total, 'agent')}${query.data.ranked ? ' with metrics' : ''}` : 'Agents'}
          </h2>
          <div className="row">
            <nav className="segments" aria-label="Column presets">
              <Link to={url.href({ columns: '', sort: '' })} aria-current={url.get('columns') ? undefined : 'true'}>
                Status
              </Link>
              <Link
                to={url.href({ columns: USAGE_PRESET.join() })}
                aria-current={ids.join() === USAGE_PRESET.join() ? 'true' : undefined}
              >
                Resources
              </Link>
            </nav>
            {Number(selectedCount) === 0 && unranked === 0n && <AddRecipe filter={filter} />}
            <ColumnPicker ids={ids} onChange={(next) => url.set({ columns: next.join(',') || 'name' })} />
            <ExportCsv request={request} columns={columns} total={total} />
          </div>
        </header>
        <Loaded query={query}>
          {({ agents, nextPageToken }) => (
            <>
              <DataTable
                label="Agents"
                rows={agents.map((agent) => ({ ...agent, name: distinctName(agent, agents) }))}
                columns={columns}
                rowId={({ uid }) => uid}
                sort={{ value: request.sort || 'name', onChange: (sort) => url.set({ sort }) }}
                selection={{
                  ids: selected === 'all' ? agents.map(({ uid }) => uid) : selected,
                  onChange: (uids) => setSelected(uids.slice(0, SELECTED_MAX)),
                  rowName: ({ name }) => name,
                }}
                empty={
                  unranked > 0n ? (
                    <Empty title="None of these agents sends its own metrics">
                      <Link to={url.href({ sort: '' })}>Sort by name</Link>
                    </Empty>
                  ) : filter.bucket ? (
                    <Empty title="No member has this status now">
                      This list is current. A rollout that has ended keeps the counts that it ended with.
                    </Empty>
                  ) : Object.keys(filter).length > 0 ? (
                    <Empty title="No agents match">Change or clear the filters.</Empty>
                  ) : (
                    <Empty title="No agents yet">
                      <Link to="/connect">Connect a collector</Link> to get started.
                    </Empty>
                  )
                }
              />
              <Pager next={nextPageToken}>
                {ranked && agents.length > 0 && leftOut(unranked, ids.length - shownIds.length)}
              </Pager>
            </>
          )}
        </Loaded>
      </div>
      {selectedCount > 0 && (
        <div className="bulk-bar" role="group" aria-label="Bulk actions">
          <strong>{count(selectedCount)} selected</strong>
          {selectedCount < total && (
            <Button variant="quiet" disabledReason={selectAllBlocker} onClick={() => setSelected('all')}>
              Select all {count(total)}
            </Button>
          )}
          <Button variant="quiet" onClick={() => setSelected([])}>
            Deselect
          </Button>
          <span className="grow" />
          <AddRecipe filter={filter} uids={selected === 'all' ? undefined : selected} />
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
