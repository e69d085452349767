import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { plural } from '../../model/format'
import { replaceSearch, withSearch } from '../../model/search'
import type { AgentFilter } from '../../paths'
import { LinkButton } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { Notice } from '../../ui/Notice'

const KINDS = ['receiver', 'processor', 'exporter', 'connector', 'extension']

/** The text search does not read configs. If it finds nothing, this tries the text as the ID of a component. */
export function ComponentHint({ filter }: { filter: AgentFilter }) {
  const { text = '', error, rollout, bucket, ...rest } = filter
  if (!/^[a-z]\w*(\/[\w-]+)?$/i.test(text) || error || rollout || bucket) return null
  return KINDS.map((kind) => <Users key={kind} filter={rest} kind={kind} id={text} />)
}

function Users({ filter, kind, id }: { filter: AgentFilter; kind: string; id: string }) {
  const url = useUrlState()
  const search = replaceSearch(filter, { ...filter, has: [filter.has, `${kind}:${id}`].filter(Boolean).join(',') })
  const total = useApi(rpc.groupAgents, { ...withSearch(search), by: 'link' }, { poll: POLL.never }).data?.total
  if (!total) return null
  return (
    <Notice
      tone="info"
      title={`${plural(total, 'agent uses', 'agents use')} the ${kind} ${id}`}
      action={<LinkButton to={url.href({ ...search, text: '' })}>Search configs</LinkButton>}
    />
  )
}
