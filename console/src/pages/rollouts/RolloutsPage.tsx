import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { RolloutTable } from '../../components/RolloutTable'
import { Unreadable } from '../../components/Unreadable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Tabs, useTab } from '../../ui/Tabs'

const VIEWS = { all: 'All', open: 'Open', unreviewed: 'Pending review' }

export default function RolloutsPage() {
  const view = useTab('view', VIEWS)
  const query = useApi(rpc.listRollouts, {
    openOnly: view === 'open',
    unreviewed: view === 'unreviewed',
    pageSize: PAGE_SIZE,
    pageToken: useUrlState().get('page'),
  })
  return (
    <Page
      title="Rollouts"
      description="A rollout delivers one revision of a family in gated waves."
      actions={<Tabs compact label="View" param="view" options={VIEWS} />}
    >
      <Unreadable partitions={query.data?.rollouts.flatMap(({ unreadable }) => unreadable)} />
      <div className="card">
        <Loaded query={query}>
          {({ rollouts, nextPageToken }) => (
            <>
              <RolloutTable
                rollouts={rollouts}
                empty={
                  <Empty title="No rollouts">
                    Preview a <Link to="/families">family</Link> to start one.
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
