import { Navigate } from 'react-router'
import { call, rpc } from '../../api/client'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { SelectorFilter } from '../../components/SelectorFilter'
import { parseUtc, utcInput } from '../../model/format'
import { Button } from '../../ui/Button'
import { FilterField } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Page } from '../../ui/Page'
import { Tabs, useTab } from '../../ui/Tabs'
import { CatalogAt } from './CatalogAt'
import { CatalogDiff } from './CatalogDiff'

const VIEWS = { at: 'At a time', changes: 'Changes' }
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const SHORTCUTS = { '5 minutes': 5 * MINUTE_MS, '1 hour': HOUR_MS, '1 day': 24 * HOUR_MS, '1 week': 168 * HOUR_MS }

/** An hour ago, or in a younger fleet the earliest of these times at which it had agents. */
const START_AGES_MS = [HOUR_MS, 15 * MINUTE_MS, 5 * MINUTE_MS, MINUTE_MS]

async function startTime(signal: AbortSignal): Promise<number> {
  const now = Date.now()
  for (const age of START_AGES_MS) {
    const { entries } = await call(rpc.listCatalog, { atMs: BigInt(now - age), pageSize: 1 }, signal)
    if (entries.length > 0) return now - age
  }
  // The URL has whole seconds, and rounding down could miss the newest agents.
  return now + 1000
}

/** The URL always names the time, so that a shared link shows the same agents. */
function ChooseTime({ view }: { view: keyof typeof VIEWS }) {
  const url = useUrlState()
  const query = usePolled(
    namedQuery('history start', view, async (signal) => (view === 'at' ? startTime(signal) : Date.now() - HOUR_MS)),
    { poll: POLL.never, uncached: true },
  )
  return <Loaded query={query}>{(ms) => <Navigate to={url.href({ at: utcInput(ms) })} replace />}</Loaded>
}

export default function HistoryPage() {
  const url = useUrlState()
  const view = useTab('view', VIEWS)
  const atMs = parseUtc(url.get('at'))
  if (atMs === 0n) return <ChooseTime view={view} />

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
