import { FamilyFilter } from '../../components/FamilyFilter'
import { SelectorFilter } from '../../components/SelectorFilter'
import { useUrlState } from '../../ui/hooks'
import { Page } from '../../ui/Page'
import { PAGE_SIZE } from '../../ui/Pager'
import { Tabs, useTab } from '../../ui/Tabs'
import { Outliers } from './Outliers'
import { TopAgents } from './TopAgents'

const VIEWS = { top: 'Top consumers', outliers: 'Outliers' }

export default function UsagePage() {
  const url = useUrlState()
  const view = useTab('view', VIEWS)
  const family = url.get('family')
  const request = { selector: url.get('selector'), family, pageSize: PAGE_SIZE, pageToken: url.get('page') }
  return (
    <Page
      title="Usage"
      description={
        view === 'top'
          ? 'Resource use and data flow in the latest interval, from the collectors’ own metrics.'
          : 'Collectors that use much more CPU or memory than their peers at similar load.'
      }
      actions={<Tabs compact label="View" param="view" options={VIEWS} />}
    >
      <div className="filters" role="search">
        <SelectorFilter />
        <FamilyFilter />
      </div>
      {view === 'top' ? <TopAgents request={request} /> : <Outliers request={request} />}
    </Page>
  )
}
