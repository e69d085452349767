import { useState } from 'react'
import { Navigate } from 'react-router'
import { SelectorFilter } from '../../components/SelectorFilter'
import { parseUtc, utcInput } from '../../model/format'
import { Button } from '../../ui/Button'
import { FilterField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Page } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'
import { CatalogAt } from './CatalogAt'
import { CatalogDiff } from './CatalogDiff'

const VIEWS = { at: 'At a time', changes: 'Changes' }
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const SHORTCUTS = { '5 minutes': 5 * MINUTE_MS, '1 hour': HOUR_MS, '1 day': 24 * HOUR_MS, '1 week': 168 * HOUR_MS }

export default function HistoryPage() {
  const url = useUrlState()
  const view = useTab('view', VIEWS)
  const [openedMs] = useState(Date.now)
  const atMs = parseUtc(url.get('at'))
  // The URL always names the time, so that a shared link shows the same agents.
  if (atMs === 0n) return <Navigate to={url.href({ at: utcInput(openedMs - HOUR_MS) })} replace />

  const selector = url.get('selector')
  const time = (key: string) => ({
    type: 'datetime-local',
    step: 1,
    value: url.get(key),
    onApply: (value: string) => url.set({ [key]: value }),
  })
  return (
    <Page
      title="History"
      description="The catalog at a past time. Names and selectors use the agents' current attributes."
      actions={<Tabs compact label="View" param="view" options={VIEWS} />}
    >
      <div className="filters" role="search">
        <FilterField label={view === 'at' ? 'Time (UTC)' : 'From (UTC)'} {...time('at')} />
        {view === 'changes' && <FilterField label="Until (UTC, empty for now)" {...time('until')} />}
        <SelectorFilter />
      </div>
      <div className="row">
        {Object.entries(SHORTCUTS).map(([label, ms]) => (
          <Button key={label} onClick={() => url.set({ at: utcInput(Date.now() - ms), until: '' })}>
            {label} ago
          </Button>
        ))}
      </div>
      {view === 'at' ? (
        <CatalogAt atMs={atMs} selector={selector} />
      ) : (
        <CatalogDiff fromMs={atMs} toMs={parseUtc(url.get('until'))} selector={selector} />
      )}
    </Page>
  )
}
