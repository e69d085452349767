import { Link } from 'react-router'
import { AgentLinks } from '../../components/AgentLinks'
import { RolloutLink } from '../../components/links'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../../gen/muster/v1/types_pb'
import { plural } from '../../model/format'
import { unrecovered } from '../../model/rollout'
import { deliveredKind } from '../../model/secret'
import { paths } from '../../paths'
import { Notice } from '../../ui/Notice'

/** Agents that a rollback has not returned or seen recover, and the failures that operators have accepted. */
export function RolloutFailures({ rollout }: { rollout: Rollout }) {
  const { id, from, to, remaining, recordedFailures, rolloutState } = rollout
  const bad = rolloutState === RolloutState.COMPLETED ? from : to
  const of = rollout.overlay ? ` of the ${deliveredKind(rollout.family)}` : ''
  // A failure that is not accepted is the rollout's cause, which has its own notice.
  const accepted = recordedFailures.filter(({ acceptedBy }) => acceptedBy)
  const unhealthy = unrecovered(rollout)
  return (
    <>
      {remaining && (
        <Notice tone="bad" title={`${plural(remaining.agents, 'agent')} may still run r${String(bad)}${of}`}>
          <AgentLinks uids={remaining.examples} />
        </Notice>
      )}
      {unhealthy > 0n && (
        <Notice
          tone="warn"
          title={`${plural(unhealthy, 'agent')} got the previous config, but had not recovered when the rollback ended`}
        >
          <Link to={paths.agents({ state: 'unhealthy' })}>See which agents are unhealthy now</Link>
        </Notice>
      )}
      {accepted.length > 0 && (
        <Notice tone="warn" title="This config has failed before">
          <ul>
            {accepted.map((failure, index) => (
              <li key={index}>
                {failure.cause}
                {failure.rollout !== id && (
                  <>
                    {' '}
                    in <RolloutLink id={failure.rollout} />
                  </>
                )}
                . Accepted by {failure.acceptedBy}
                {failure.reason && ` (${failure.reason})`}
              </li>
            ))}
          </ul>
        </Notice>
      )}
    </>
  )
}
