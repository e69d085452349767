import { useState } from 'react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { count } from '../../model/format'
import { withSearch } from '../../model/search'
import { narrow } from '../../model/selector'
import type { AgentFilter } from '../../paths'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { ConfigFacet } from './ConfigFacet'
import { useAttributeKeys } from './useAttributeKeys'

const FACETS_MAX = 14
const VALUES_SHOWN = 8
/** A key with more values than this identifies agents instead of classifying them. */
const DISTINCT_MAX = 30

interface Props {
  filter: AgentFilter
  /** Holds back the facets' scans, which would compete with the request for the rows. */
  deferred: boolean
}

export function Facets(props: Props) {
  const keys = useAttributeKeys(!props.deferred)
    .keys.filter(({ key, values }) => values > 1 && values <= DISTINCT_MAX && key !== 'service.version')
    .slice(0, FACETS_MAX)
  const [wide] = useState(() => matchMedia('(min-width: 900px)').matches)
  return (
    <aside className="facets" aria-label="Facets">
      <Facet label="Status" by="state" {...props} initiallyOpen={wide} />
      <Facet label="Family" by="family" {...props} initiallyOpen={wide} />
      <ConfigFacet {...props} wide={wide} />
      <Facet label="Version" by="version" {...props} />
      <Facet label="Connection" by="link" {...props} />
      {keys.map(({ key }) => (
        <Facet key={key} label={key} by={key} {...props} />
      ))}
    </aside>
  )
}

/** Each facet scans the fleet, so it loads only while it is open. */
function Facet({
  label,
  by,
  filter,
  deferred,
  initiallyOpen = false,
}: Props & {
  label: string
  by: string
  initiallyOpen?: boolean
}) {
  const url = useUrlState()
  const [open, setOpen] = useState(initiallyOpen)
  const query = useApi(
    rpc.groupAgents,
    { ...withSearch(filter), by, limit: VALUES_SHOWN },
    { poll: POLL.slow, freshMs: POLL.normal, enabled: open && !deferred, keepPrevious: true },
  )
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary className="truncate" title={label}>
        {label}
      </summary>
      {query.error && !query.data ? (
        <small>Not available</small>
      ) : (
        open && (
          <Loaded query={query}>
            {({ groups, totalGroups }) => (
              <>
                {groups.length === 0 && <small>No values</small>}
                {groups.map(({ value, agents }) => (
                  <Link key={value} to={url.href(narrow(filter, by, value) ?? {})}>
                    <span className="truncate" title={value}>
                      {value || '(not set)'}
                    </span>
                    <span className="muted">{count(agents)}</span>
                  </Link>
                ))}
                {totalGroups > groups.length && (
                  <Link to={url.href({ view: 'groups', by })}>All {count(totalGroups)} values</Link>
                )}
              </>
            )}
          </Loaded>
        )
      )}
    </details>
  )
}
