import { Link, Navigate } from 'react-router'
import { useAttributeKeysQuery } from '../../api/attributeKeys'
import { useTeams } from '../../api/caller'
import { rpc } from '../../api/client'
import { fleetPoll, POLL, useApi } from '../../api/query'
import { FleetMap } from '../../components/FleetMap'
import { ThroughputChart } from '../../components/ThroughputChart'
import { Unreadable } from '../../components/Unreadable'
import type { FleetSummary } from '../../gen/muster/v1/agents_pb'
import { locationKey } from '../../model/fleetMap'
import { count } from '../../model/format'
import { term } from '../../model/selector'
import { agentStatus, enumLabel } from '../../model/status'
import { DriftKind } from '../../gen/muster/v1/types_pb'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { BarList } from '../../ui/Meter'
import { Empty } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Answers } from './Answers'
import { Attention } from './Attention'
import { Errors, Rollouts } from './cards'
import { TeamOverview } from './TeamOverview'

const VERSIONS_SHOWN = 6
const TILES_SHOWN = 12

export default function OverviewPage() {
  const teams = useTeams()
  return teams.length > 0 ? <TeamOverview teams={teams} /> : <FleetOverview />
}

function FleetOverview() {
  const summary = useApi(rpc.getFleetSummary, {}, { poll: (fleet) => fleetPoll(fleet?.agents) })
  const families = useApi(rpc.listFamilies, { pageSize: 1 }, { poll: POLL.never, enabled: summary.data?.agents === 0n })
  const fleetIsEmpty = summary.data?.agents === 0n && summary.data.unreadablePartitions === 0n && !summary.isFetching
  if (fleetIsEmpty && families.data?.families.length === 0) return <Navigate to="/connect" replace />

  return (
    <Page title="Overview">
      <Answers />
      <ThroughputChart />
      <Loaded query={summary}>
        {(fleet) => (
          <>
            <Unreadable partitions={fleet.unreadable} />
            <div className="grid-2">
              <Attention fleet={fleet} />
              <Errors />
            </div>
            <Rollouts />
            {fleet.agents > 0n && (
              <>
                <Locations />
                <Distributions fleet={fleet} />
              </>
            )}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Distributions({ fleet }: { fleet: FleetSummary }) {
  const states = fleet.states.filter(({ agents }) => agents > 0n)
  const drift = fleet.drift.filter(({ agents }) => agents > 0n)
  const allVersions = fleet.versions.length > VERSIONS_SHOWN ? `All ${count(fleet.versions.length)}` : 'Details'
  return (
    <div className="grid-3">
      <Card title="Config status">
        <BarList
          segments={states.map(({ state, filter, agents }) => ({
            ...agentStatus(state),
            value: agents,
            to: paths.agents({ state: filter }),
          }))}
        />
      </Card>
      <Card
        title="Collector versions"
        aside={
          <>
            <Link to="/versions">Upgrade</Link>
            <Link to={paths.agents({ view: 'groups', by: 'version' })}>{allVersions}</Link>
          </>
        }
      >
        <BarList
          segments={fleet.versions.slice(0, VERSIONS_SHOWN).map(({ version, agents }) => ({
            label: version || 'not reported',
            tone: 'info',
            value: agents,
            to: paths.agents({ selector: term('service.version', version) }),
          }))}
        />
      </Card>
      <Card title="Drift">
        {drift.length === 0 ? (
          <Empty title="No drift" />
        ) : (
          <BarList
            segments={drift.map(({ kind, filter, agents }) => ({
              label: enumLabel(DriftKind, kind),
              tone: 'warn',
              value: agents,
              to: paths.agents({ state: filter }),
            }))}
          />
        )}
      </Card>
    </div>
  )
}

function Locations() {
  const keys = useAttributeKeysQuery()
  const by = locationKey(keys.data?.keys.map(({ key }) => key) ?? [])
  const groups = useApi(rpc.groupAgents, { by, limit: TILES_SHOWN }, { poll: POLL.slow, enabled: !keys.isPending })
  return (
    <Card title="Fleet map" aside={<Link to={paths.agents({ view: 'map', by })}>By {by}</Link>}>
      <Loaded query={groups}>{(response) => <FleetMap response={response} by={by} filter={{}} />}</Loaded>
    </Card>
  )
}
