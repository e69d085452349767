import { Navigate } from 'react-router'
import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import { ThroughputChart } from '../../components/ThroughputChart'
import { Unreadable } from '../../components/Unreadable'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { BarList } from '../../ui/Meter'
import { Card, Page } from '../../ui/Page'
import { Answers } from './Answers'
import { Errors, Rollouts } from './cards'

const FAMILIES_SHOWN = 8

/** Made only of calls that the server narrows to a team's agents. */
export function TeamOverview({ teams }: { teams: string[] }) {
  const query = useApi(rpc.groupAgents, { by: 'link' }, { poll: (data) => fleetPoll(data?.total) })
  const families = useApi(rpc.groupAgents, { by: 'family', limit: FAMILIES_SHOWN }, { poll: POLL.slow })
  const hasNoAgents = query.data?.total === 0n && query.data.unreadable.length === 0
  const tenants = useApi(rpc.listTenants, {}, { poll: POLL.never, enabled: hasNoAgents })
  if (hasNoAgents && !query.isFetching && !tenants.isPending) {
    // A team with a grant on shared collectors has no need to connect its own.
    return <Navigate to={tenants.data?.tenants.length ? '/tenants' : '/connect'} replace />
  }
  return (
    <Page title="Overview" description={`The agents and families of team ${teams.join(' and ')}.`}>
      <Answers />
      <ThroughputChart />
      <Unreadable partitions={query.data?.unreadable} />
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
