import { useUnknownKeys } from '../../api/attributeKeys'
import type { ConfigSearchResult } from '../../gen/muster/v1/agents_pb'
import { plural } from '../../model/format'
import { selectorKeys } from '../../model/selector'
import type { AgentFilter } from '../../paths'
import { LinkButton } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { Notice } from '../../ui/Notice'

/** Warns of what makes a result look more complete than it is. `response` is unset until the result has loaded. */
export function FilterNotices({
  filter,
  response,
}: {
  filter: AgentFilter
  response?: { config?: ConfigSearchResult }
}) {
  const url = useUrlState()
  const missing = useUnknownKeys(selectorKeys(filter.selector ?? ''), response !== undefined)
  const unknown = filter.unknown ? 0n : (response?.config?.unknown ?? 0n)
  return (
    <>
      {missing.length > 0 && <Notice tone="warn" title={`No agent has the key ${missing.join(' or ')}`} />}
      {unknown > 0n && (
        <Notice
          tone="warn"
          title={`The config of ${plural(unknown, 'agent')} is unknown and may match too`}
          action={<LinkButton to={url.href({ unknown: 'yes' })}>Show them</LinkButton>}
        />
      )}
    </>
  )
}
