import { ChevronRight } from 'lucide-react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import type { FleetSummary } from '../../gen/muster/v1/agents_pb'
import { attentionItems } from '../../model/attention'
import { sum } from '../../model/format'
import { Loaded, Skeleton } from '../../ui/Loaded'
import { Empty, ToneIcon } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { OPEN_ROLLOUTS } from './cards'

const ITEMS_SHOWN = 30

export function Attention({ fleet }: { fleet: FleetSummary }) {
  const open = useApi(rpc.listRollouts, OPEN_ROLLOUTS)
  const unreviewed = useApi(rpc.listRollouts, { unreviewed: true, pageSize: 10 }, { poll: POLL.slow })
  const cluster = useApi(rpc.getCluster, {}, { poll: POLL.slow })
  const hasUnhealthy = fleet.connected > fleet.healthy
  const failing = useApi(
    rpc.groupAgents,
    { state: 'failing', by: 'link' },
    { poll: fleetPoll(fleet.agents), enabled: hasUnhealthy },
  )
  const outliers = useApi(rpc.listOutliers, { pageSize: 1 }, { poll: POLL.slow })
  const coverage = useApi(rpc.getCoverage, { pageSize: 1 }, { poll: POLL.slow })
  return (
    <Card title="Needs attention" flush>
      <Loaded query={open}>
        {({ rollouts }) => {
          if (failing.isLoading) return <Skeleton />
          const groups = (hasUnhealthy && failing.data?.groups) || []
          const items = attentionItems(fleet, {
            open: rollouts,
            unreviewed: unreviewed.data?.rollouts,
            clusterWaits: cluster.data?.waitsFor,
            clusterWarnings: cluster.data?.warnings,
            unhealthyFailing: sum(groups.map(({ connected, healthy }) => connected - healthy)),
            missing: coverage.data?.total?.missing,
            outliers: outliers.data?.total,
          })
          if (items.length === 0) return <Empty title="Nothing is waiting for an operator" />
          return (
            <ul className="list">
              {items.slice(0, ITEMS_SHOWN).map(({ tone, title, detail, to }) => (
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
