import { rpc } from '../../api/client'
import { fleetPoll, useApi } from '../../api/query'
import { AgentCount } from '../../components/links'
import { RevisionList } from '../../components/RevisionList'
import type { Family, RevisionSummary } from '../../gen/muster/v1/families_pb'
import { DriftKind } from '../../gen/muster/v1/types_pb'
import { capitalize, count } from '../../model/format'
import { term } from '../../model/selector'
import { enumLabel } from '../../model/status'
import { paths } from '../../paths'
import { useUrlState } from '../../ui/hooks'
import { BarList } from '../../ui/Meter'
import { Card, Facts } from '../../ui/Page'

const VERSIONS_SHOWN = 6

export function FamilySidebar({
  family,
  revisions,
  current,
}: {
  family: Family
  revisions: RevisionSummary[]
  current: bigint
}) {
  const url = useUrlState()
  const agents = (value: bigint, state?: string) => <AgentCount value={value} filter={{ family: family.name, state }} />
  const links = useApi(rpc.groupAgents, { family: family.name, by: 'link' }, { poll: fleetPoll(family.owned) }).data
  const linked = (link: string) => links?.groups.find(({ value }) => value === link)?.agents ?? 0n
  const [lost, left] = [linked('lost'), linked('left')]
  const others = linked('connected') - family.converged - family.failed
  const drift = family.drift.map(({ driftKind, agents: value }) => {
    const state = `${enumLabel(DriftKind, driftKind)} drift`
    return [capitalize(state), agents(value, state)] as const
  })

  return (
    <div className="stack">
      <RevisionList
        revisions={revisions}
        current={current}
        href={(number) => url.href({ revision: String(number), from: '' })}
      />
      <Card title="Agents">
        <Facts
          facts={{
            Owned: agents(family.owned),
            Converged: agents(family.converged, 'converged'),
            Failed: agents(family.failed, 'failing'),
            'Other connected': others > 0n && count(others),
            Lost: lost > 0n && agents(lost, 'lost'),
            'Shut down': left > 0n && agents(left, 'left'),
            ...Object.fromEntries(drift),
          }}
        />
        {family.versionCounts.length > 0 && (
          <BarList
            segments={family.versionCounts.slice(0, VERSIONS_SHOWN).map(({ version, agents: value }) => ({
              label: version || 'not reported',
              tone: 'info',
              value,
              to: paths.agents({ family: family.name, selector: term('service.version', version) }),
            }))}
          />
        )}
      </Card>
    </div>
  )
}
