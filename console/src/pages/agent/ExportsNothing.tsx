import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { FamilyLink } from '../../components/links'
import type { Agent } from '../../gen/muster/v1/agents_pb'
import { Notice } from '../../ui/Notice'

/** Such an agent is healthy and converged. Only the catalog's filter knows the condition. */
export function ExportsNothing({ agent: { uid, family } }: { agent: Agent }) {
  const request = { state: 'exports nothing', family, text: uid }
  const { data } = useApi(rpc.listAgents, request, { poll: POLL.slow, enabled: family !== '' })
  if (!data?.agents.some((it) => it.uid === uid)) return null
  return (
    <Notice tone="bad" title="This collector exports nothing">
      Its config has no exporter in use. Roll out a revision of <FamilyLink name={family} /> that exports.
    </Notice>
  )
}
