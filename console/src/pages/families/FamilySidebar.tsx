import { useState } from 'react'
import { Link } from 'react-router'
import { AgentCount } from '../../components/links'
import type { Family, RevisionSummary } from '../../gen/muster/v1/families_pb'
import { DriftKind } from '../../gen/muster/v1/types_pb'
import { capitalize, revision } from '../../model/format'
import { term } from '../../model/selector'
import { enumLabel, revisionStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { BarList } from '../../ui/Meter'
import { Card, Facts } from '../../ui/Page'
import { Time } from '../../ui/Time'

const REVISIONS_STEP = 10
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
  const [shown, setShown] = useState(REVISIONS_STEP)
  const agents = (value: bigint, state?: string) => <AgentCount value={value} filter={{ family: family.name, state }} />
  const drift = family.drift.map(({ driftKind, agents: value }) => {
    const state = `${enumLabel(DriftKind, driftKind)} drift`
    return [capitalize(state), agents(value, state)] as const
  })

  return (
    <div className="stack">
      <Card title="Revisions" flush>
        <ul className="list">
          {revisions.slice(0, shown).map(({ number, revisionState, note, author, createdMs }) => (
            <li key={number}>
              <Link
                to={url.href({ revision: String(number), from: '' })}
                aria-current={number === current ? 'true' : undefined}
              >
                <span className="grow">
                  <span className="row between">
                    <strong>{revision(number)}</strong>
                    <Badge {...revisionStatus(revisionState)} />
                  </span>
                  <span className="clamp">{note}</span>
                  <small>
                    {author}, <Time ms={createdMs} />
                  </small>
                </span>
              </Link>
            </li>
          ))}
        </ul>
        {revisions.length > shown && (
          <div className="pager">
            <Button onClick={() => setShown(shown + REVISIONS_STEP)}>Show older</Button>
          </div>
        )}
      </Card>
      <Card title="Agents">
        <Facts
          facts={{
            Owned: agents(family.owned),
            Converged: agents(family.converged, 'converged'),
            Failed: agents(family.failed, 'failing'),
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
