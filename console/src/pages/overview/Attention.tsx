import { ChevronRight } from 'lucide-react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import type { FleetSummary } from '../../gen/muster/v1/agents_pb'
import { attentionItems } from '../../model/attention'
import { Loaded } from '../../ui/Loaded'
import { Empty, ToneIcon } from '../../ui/Notice'
import { Card } from '../../ui/Page'

export function Attention({ fleet }: { fleet: FleetSummary }) {
  const open = useApi(rpc.listRollouts, { openOnly: true, pageSize: 20 })
  const unreviewed = useApi(rpc.listRollouts, { unreviewed: true, pageSize: 10 }, { poll: POLL.slow })
  const cluster = useApi(rpc.getCluster, {}, { poll: POLL.slow })
  return (
    <Card title="Needs attention" flush>
      <Loaded query={open}>
        {({ rollouts }) => {
          const items = attentionItems(fleet, rollouts, unreviewed.data?.rollouts ?? [], cluster.data?.waitsFor ?? [])
          if (items.length === 0) return <Empty title="Nothing is waiting for an operator" />
          return (
            <ul className="list">
              {items.map(({ tone, title, detail, to }) => (
                <li key={to + title}>
                  <Link to={to}>
                    <ToneIcon tone={tone} />
                    <span className="grow">
                      <strong>{title}</strong>
                      <span className="muted clamp">{detail}</span>
                    </span>
                    <ChevronRight aria-hidden />
                  </Link>
                </li>
              ))}
            </ul>
          )
        }}
      </Loaded>
    </Card>
  )
}
