import { Code } from '@connectrpc/connect'
import { Link } from 'react-router'
import { rpc } from '../api/client'
import { hasCode } from '../api/errors'
import { POLL, useApi } from '../api/query'
import { paths } from '../paths'

const SHOWN_MAX = 3

/** Shows the end of the uid until the name has loaded. Uids made at the same time share their beginning. */
export function AgentLink({ uid }: { uid: string }) {
  const detail = useApi(rpc.getAgent, { uid }, { poll: POLL.never })
  const name = detail.data?.agent?.name ?? `…${uid.slice(-8)}`
  return hasCode(detail.error, Code.PermissionDenied) ? <span>{name}</span> : <Link to={paths.agent(uid)}>{name}</Link>
}

export function AgentLinks({ uids }: { uids: string[] }) {
  return (
    <span className="inline-list">
      {uids.slice(0, SHOWN_MAX).map((uid) => (
        <AgentLink key={uid} uid={uid} />
      ))}
    </span>
  )
}
