import { Navigate } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import { LeakVerdicts } from '../../components/LeakVerdicts'
import { Unreadable } from '../../components/Unreadable'
import type { GroupAgentsResponse_Group } from '../../gen/muster/v1/agents_pb'
import { sum } from '../../model/format'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { BarList } from '../../ui/Meter'
import { Card, Page } from '../../ui/Page'
import { Stat } from '../../ui/Stat'
import { Errors, Rollouts } from './cards'
import { ExportedStat, LosingStat, OutlierStat } from './InsightStats'

const FAMILIES_SHOWN = 8

/** A team cannot read the fleet's summary, so this is made of calls that the server narrows to its agents. */
export function TeamOverview({ teams }: { teams: string[] }) {
  const query = useApi(rpc.groupAgents, { by: 'link' }, { poll: (data) => fleetPoll(data?.total) })
  const families = useApi(rpc.groupAgents, { by: 'family', limit: FAMILIES_SHOWN }, { poll: POLL.slow })
  const idle = useApi(rpc.listAgents, { state: 'exports nothing', pageSize: 1 }, { poll: POLL.slow }).data?.total ?? 0n
  if (query.data?.total === 0n && query.data.unreadable.length === 0 && !query.isFetching) {
    return <Navigate to="/connect" replace />
  }
  return (
    <Page title="Overview" description={`The agents and families of team ${teams.join(' and ')}.`}>
      <LeakVerdicts />
      <Loaded query={query}>
        {({ groups, total, unreadable }) => {
          const all = (of: (group: GroupAgentsResponse_Group) => bigint) => sum(groups.map(of))
          const [connected, healthy] = [all((it) => it.connected), all((it) => it.healthy)]
          const stat = (label: string, state: string, value: bigint | string, note: string, tone?: 'ok' | 'bad') => (
            <Stat {...{ label, value, note, tone }} to={paths.agents({ state })} />
          )
          return (
            <>
              <Unreadable partitions={unreadable} />
              <div className="stats">
                {stat('Agents', '', total, 'in the inventory')}
                {stat('Connected', 'connected', connected, 'reporting now')}
                {stat('Healthy', 'healthy', healthy, 'of the connected', 'ok')}
                {stat(
                  'Failed',
                  'failing',
                  all((it) => it.failed),
                  'could not run a config',
                  'bad',
                )}
                <LosingStat />
                {idle > 0n && stat('Export nothing', 'exports nothing', idle, 'have no exporter in use', 'bad')}
                <ExportedStat />
                <OutlierStat />
              </div>
            </>
          )
        }}
      </Loaded>
      <div className="grid-2">
        <Card title="Agents by family">
          <Loaded query={families}>
            {({ groups }) => (
              <BarList
                segments={groups.map(({ value: family, agents }) => ({
                  label: family || 'no family',
                  tone: family ? 'info' : 'muted',
                  value: agents,
                  to: paths.agents(family ? { family } : { state: 'unowned' }),
                }))}
              />
            )}
          </Loaded>
        </Card>
        <Errors />
      </div>
      <Rollouts />
    </Page>
  )
}
