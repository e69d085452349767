import { fleetPoll, POLL, usePolled } from '../../api/query'
import type { AdditionResult } from '../../gen/muster/v1/authoring_pb'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import type { Tone } from '../../model/status'
import { Notice } from '../../ui/Notice'
import { resultQuery } from './useRollout'

function tone({ agents, measured, active, blocked }: AdditionResult): Tone {
  if (blocked > 0n || (measured > 0n && active === 0n)) return 'warn'
  return active > 0n && active === agents ? 'ok' : 'info'
}

/** Says whether records pass the sources, filters and backends that the rollout adds. */
export function RolloutResult({ rollout }: { rollout: Rollout }) {
  const { data } = usePolled(resultQuery(rollout), {
    enabled: rollout.startedMs > 0n && rollout.from > 0n,
    poll: (last) => (last?.additions.length ? fleetPoll(rollout.total?.members) : POLL.never),
  })
  return data?.additions.map((addition, index) => (
    <Notice key={index} tone={tone(addition)}>
      {addition.summary}
    </Notice>
  ))
}
