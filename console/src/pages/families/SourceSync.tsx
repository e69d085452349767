import { Link } from 'react-router'
import { useReadsFleet } from '../../api/caller'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { SyncState, type Family } from '../../gen/muster/v1/families_pb'
import { capitalize, shortHash } from '../../model/format'
import { enumLabel, type Tone } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'

const TONES: Partial<Record<SyncState, Tone>> = {
  [SyncState.SYNCED]: 'ok',
  [SyncState.PROGRESSING]: 'info',
  [SyncState.OUT_OF_SYNC]: 'warn',
}

/** The family's own state, since its source can be out of sync because of another family. */
function useSync({ name, source: sourceName }: Family) {
  const query = useApi(rpc.listSources, {}, { enabled: useReadsFleet() })
  const source = query.data?.sources.find((candidate) => candidate.name === sourceName)
  if (!source || source.sync === SyncState.UNSPECIFIED) return undefined
  const detail = source.notSynced.find(({ family }) => family === name)
  return { source, detail, state: detail?.state ?? SyncState.SYNCED }
}

export function SourceBadge({ family }: { family: Family }) {
  const state = useSync(family)?.state
  const label = `Git: ${family.source}`
  if (state === undefined) return <Badge tone="muted" label={label} />
  return <Badge tone={TONES[state] ?? 'muted'} label={`${label}, ${enumLabel(SyncState, state)}`} />
}

export function SyncNotice({ family }: { family: Family }) {
  const { source, detail } = useSync(family) ?? {}
  if (!source || detail?.state !== SyncState.OUT_OF_SYNC) return null
  const commit = source.commit && `, at commit ${shortHash(source.commit)}`
  return (
    <Notice tone="warn" title={`Out of sync with the source ${source.name}${commit}`}>
      <Message text={`${/^r\d/.test(detail.detail) ? detail.detail : capitalize(detail.detail)}. `} />
      {detail.rollout && <Link to={paths.rollout(detail.rollout)}>See the rollout</Link>}
    </Notice>
  )
}
