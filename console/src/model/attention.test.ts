import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { FleetSummarySchema } from '../gen/muster/v1/agents_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { AgentState, RolloutState, WaitingKind } from '../gen/muster/v1/types_pb'
import { attentionItems } from './attention'

const rollout = (id: string, rolloutState: RolloutState, kind = WaitingKind.SOAK) =>
  create(RolloutSchema, { id, rolloutState, waitingReasons: [{ kind }] })

test('lists only what needs an operator, failures first', () => {
  const fleet = create(FleetSummarySchema, {
    states: [
      { state: AgentState.CONVERGED, filter: 'converged', agents: 9n },
      { state: AgentState.FAILED, filter: 'failed', agents: 1n },
    ],
    conditions: [
      { filter: 'late', agents: 2n },
      { filter: 'conflict', agents: 0n },
      { filter: 'owner changing', agents: 2n },
    ],
  })
  const open = [
    rollout('soaking', RolloutState.RUNNING),
    rollout('manual', RolloutState.RUNNING, WaitingKind.OPERATOR),
    rollout('halted', RolloutState.HALTED),
  ]
  expect(attentionItems(fleet, { open }).map(({ to }) => to)).toEqual([
    '/rollouts/halted',
    '/agents?state=failing',
    '/rollouts/manual',
    '/agents?state=owner+changing',
  ])
})

test('an agent that has failed and is unhealthy counts once', () => {
  const titles = (healthy: bigint) => {
    const states = [{ state: AgentState.FAILED, agents: 4n }]
    const fleet = create(FleetSummarySchema, { connected: 10n, healthy, states })
    return attentionItems(fleet, { open: [], unhealthyFailing: 4n }).map(({ title }) => title)
  }
  expect(titles(6n)).toEqual(['4 agents have failed'])
  expect(titles(5n)).toEqual(['4 agents have failed', '1 other agent is unhealthy'])
})
