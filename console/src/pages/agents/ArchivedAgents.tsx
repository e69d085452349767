import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { Unreadable } from '../../components/Unreadable'
import { withSearch } from '../../model/search'
import type { AgentFilter } from '../../paths'
import { DataTable } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { chosenColumns, NAME_COLUMN } from './columns'

/** An archived agent has no page to link to. */
const COLUMNS = chosenColumns(['family', 'version', 'seen', 'labels', 'uid']).map((column) =>
  column === NAME_COLUMN ? { ...column, cell: column.text } : column,
)

/** Departed pods whose records have moved to disk. They cannot be sorted, grouped or changed. */
export function ArchivedAgents({ filter }: { filter: AgentFilter }) {
  const page = { pageSize: PAGE_SIZE, pageToken: useUrlState().get('page') }
  // Each call reads the whole archive.
  const query = useApi(rpc.listAgents, { ...withSearch(filter), ...page }, { poll: POLL.never })
  return (
    <>
      <Unreadable partitions={query.data?.unreadable} />
      <Card title="Archived pods" flush>
        <Loaded query={query}>
          {({ agents, nextPageToken }) => (
            <>
              <DataTable
                label="Archived pods"
                rows={agents}
                columns={COLUMNS}
                rowId={({ uid }) => uid}
                empty={<Empty title="No archived pods match">A pod is archived an hour after it has left.</Empty>}
              />
              <Pager next={nextPageToken} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  )
}
