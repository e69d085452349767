import { X } from 'lucide-react'
import { useDenial, useFleetEditDenial } from '../../api/caller'
import { SelectorInput } from '../../components/SelectorInput'
import { Permission } from '../../gen/muster/v1/types_pb'
import { printable } from '../../model/format'
import { canFixWithOverlay } from '../../model/search'
import { filterLabel } from '../../model/status'
import { CONFIG_FILTERS, paths } from '../../paths'
import { Button, LinkButton } from '../../ui/Button'
import { useDraft, useUrlState } from '../../ui/hooks'
import { Empty } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { moveRow } from '../../ui/rowKeys'
import { Tabs, useTab } from '../../ui/Tabs'
import { AgentGroups } from './AgentGroups'
import { AgentList } from './AgentList'
import { ArchivedAgents } from './ArchivedAgents'
import { Facets } from './Facets'
import { useAgentFilter } from './useAgentFilter'
import { useRowsPending } from './useAgentRows'

const VIEWS = { list: 'List', groups: 'Groups', map: 'Map' }
const CHIP_FILTERS = ['state', 'family', 'error', 'rollout', 'bucket', ...CONFIG_FILTERS] as const

export default function AgentsPage() {
  const view = useTab('view', VIEWS)
  const { filter, groupFilter } = useAgentFilter()
  const rowsPending = useRowsPending(filter) && view === 'list'
  const denial = useDenial(Permission.EDIT)
  const overlayDenial = useFleetEditDenial()
  if (filter.state === 'archived') {
    return (
      <Page title="Agents">
        <FilterBar />
        <ArchivedAgents filter={filter} />
      </Page>
    )
  }
  return (
    <Page
      title="Agents"
      actions={
        <>
          {view !== 'map' && (
            <button type="button" className="skip-link link" onClick={() => moveRow(1)}>
              Skip to the list
            </button>
          )}
          <Tabs compact label="View" param="view" options={VIEWS} />
          {canFixWithOverlay(filter.lacks) && (
            <LinkButton
              variant="primary"
              to={paths.newOverlay({ lacks: filter.lacks, pipeline: filter.pipeline })}
              disabledReason={overlayDenial}
            >
              Fix with an overlay
            </LinkButton>
          )}
          <LinkButton
            to={paths.newFamily({ selector: filter.selector })}
            disabledReason={denial ?? (filter.selector ? undefined : 'Enter a selector first.')}
          >
            Change these agents
          </LinkButton>
        </>
      }
    >
      <FilterBar />
      <div className={groupFilter && 'catalog'}>
        {groupFilter && <Facets filter={groupFilter} deferred={rowsPending} />}
        <div className="stack">
          {view === 'list' ? (
            <AgentList key={JSON.stringify(filter)} filter={filter} />
          ) : groupFilter ? (
            <AgentGroups filter={groupFilter} asMap={view === 'map'} />
          ) : (
            <Empty title="These agents cannot be grouped">
              Remove the error or rollout filter, or switch to the list.
            </Empty>
          )}
        </div>
      </div>
    </Page>
  )
}

function FilterBar() {
  const url = useUrlState()
  const [selector, setSelector] = useDraft(url.get('selector'))
  const [text, setText] = useDraft(url.get('text'))
  const apply = (changes: { selector?: string } = {}) =>
    url.set({ selector: selector.trim(), text: text.trim(), ...changes })
  const chips = CHIP_FILTERS.filter((key) => url.get(key))
  const archived = url.get('state') === 'archived'

  return (
    <>
      <form
        className="filter-bar"
        role="search"
        onSubmit={(event) => {
          event.preventDefault()
          apply()
        }}
      >
        <SelectorInput
          aria-label="Selector"
          placeholder="Selector, such as env = prod, role = agent"
          value={selector}
          onChange={setSelector}
          onApply={(applied) => apply({ selector: applied })}
        />
        {!archived && (
          <input
            type="search"
            aria-label="Search"
            placeholder="Search names, attributes and errors"
            value={text}
            onChange={({ target: { value } }) => {
              setText(value)
              if (value === '' && url.get('text')) url.set({ text: '' })
            }}
          />
        )}
        <Button type="submit">Filter</Button>
        {!archived && (
          <LinkButton variant="quiet" to={paths.agents({ state: 'archived', selector: url.get('selector') })}>
            Archived pods
          </LinkButton>
        )}
        {(chips.length > 0 || url.get('selector') || url.get('text')) && (
          <LinkButton variant="quiet" to={paths.agents({ view: url.get('view'), by: url.get('by') })}>
            Clear
          </LinkButton>
        )}
      </form>
      {chips.length > 0 && (
        <div className="row">
          {chips.map((key) => (
            <button
              key={key}
              type="button"
              className="filter-chip"
              onClick={() => url.set({ [key]: '', ...(key === 'rollout' && { bucket: '' }) })}
            >
              <span className="sr-only">Remove the filter</span>
              <span className="truncate">
                {key}: <b>{printable(key === 'state' ? filterLabel(url.get(key)) : url.get(key))}</b>
              </span>
              <X aria-hidden />
            </button>
          ))}
        </div>
      )}
    </>
  )
}
