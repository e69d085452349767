import { Link } from 'react-router'
import { AgentLink } from '../../components/AgentLinks'
import { CollectorErrors } from '../../components/CollectorErrors'
import type { LiveRole } from '../../gen/muster/v1/usage_pb'
import { plural, printable, sum } from '../../model/format'
import { troublesOf } from '../../model/livePipeline'
import { filterLabel } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'

const SHOWN = 8

/** What is wrong in a role, in full, with links to the agents. */
export function RoleTroubles({ owner, live }: { owner: string; live: LiveRole }) {
  const unhealthy = sum(live.revisions.map((revision) => revision.unhealthy))
  const example = live.revisions.find(({ unhealthyError }) => unhealthyError)?.unhealthyError
  const troubles = troublesOf(live).slice(0, SHOWN)

  // A collector warns about deprecated names and the like, which says nothing about its data.
  const errors = live.errors.filter(({ warning, kind }) => !warning || kind !== 'service').slice(0, SHOWN)
  if (unhealthy === 0n && troubles.length + errors.length === 0) return null

  const agents = (number: bigint, state: string) => (
    <Link to={paths.agents({ family: owner, state })}>{plural(number, 'agent')}</Link>
  )
  return (
    <div className="troubles">
      {unhealthy > 0n && (
        <p>
          <Badge tone="bad" label="unhealthy" /> {agents(unhealthy, 'unhealthy')}
          {example && (
            <>
              . One reports <code>{printable(example)}</code>
            </>
          )}
        </p>
      )}
      {troubles.map(({ kind, id, state, failing, agents: number, example: uid, summary }) => (
        <p key={`${kind} ${id} ${state}`}>
          <Badge tone={failing ? 'bad' : 'warn'} label={filterLabel(state)} /> {agents(number, state)}. On{' '}
          <AgentLink uid={uid} />, {printable(summary)}.
        </p>
      ))}
      {errors.length > 0 && <CollectorErrors errors={errors} ofFleet />}
    </div>
  )
}
