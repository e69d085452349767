import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { FleetSummarySchema, GroupAgentsResponseSchema } from '../gen/muster/v1/agents_pb'
import { LeaksSchema, Protection } from '../gen/muster/v1/leaks_pb'
import { ComplianceSchema } from '../gen/muster/v1/overlays_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { DeliveryState, RolloutState } from '../gen/muster/v1/types_pb'
import { FlowMapSchema, FlowNodeKind } from '../gen/muster/v1/usage_pb'
import { isFlowing, isProtected, whatChanges, whatRuns, type Claim } from './answers'

const lead = ([first]: Claim[]) => `${first?.tone} ${first?.to}`
const unreadable = [{ name: 'p1' }]

test('what runs is green unless an agent needs an operator or cannot be read', () => {
  const well = { value: 'connected', agents: 3n, connected: 3n, healthy: 3n }
  const runs = (links: MessageInitShape<typeof GroupAgentsResponseSchema>, filter = 'local config', missing = 0n) =>
    lead(whatRuns(create(GroupAgentsResponseSchema, links), [{ filter, agents: 1n }], missing))
  expect(runs({ groups: [well, { value: 'left', agents: 9n }] })).toBe('ok /agents?state=healthy')
  expect(runs({ groups: [well, { value: 'lost', agents: 1n }] })).toBe('warn /agents?state=lost')
  expect(runs({ groups: [{ ...well, healthy: 2n }] })).toBe('bad /agents?state=unhealthy')
  expect(runs({ groups: [{ ...well, failed: 1n }] })).toBe('bad /agents?state=failing')
  expect(runs({ groups: [{ ...well, drifted: 1n }] })).toBe('warn /agents?state=drifted')
  expect(runs({ groups: [well] }, 'restart loop')).toBe('warn /agents?state=restart+loop')
  expect(runs({ groups: [well] }, 'backlog')).toBe('ok /agents?state=healthy')
  expect(runs({ groups: [well] }, 'late', 1n)).toBe('warn /coverage?kind=missing')
  expect(runs({ groups: [well], unreadable })).toBe('warn /agents')
  expect(runs({})).toBe('info /connect')
})

const flowing = (fleet: MessageInitShape<typeof FleetSummarySchema>, measured = 2n) => {
  const traffic = { agents: 2n, measured, rates: [{ perSecond: 5 }] }
  const nodes = [FlowNodeKind.SOURCE, FlowNodeKind.DESTINATION].map((kind) => ({ kind, traffic }))
  return isFlowing(create(FleetSummarySchema, fleet), create(FlowMapSchema, { nodes }))
}
const two = (state: DeliveryState) => ({ state, agents: 2n })

test('data flows only if the server counts no agent with a problem or without metrics', () => {
  const { FLOWING, IDLE, UNKNOWN } = DeliveryState
  const beside = (filter: string) => lead(flowing({ delivery: [two(FLOWING)], conditions: [{ filter, agents: 1n }] }))

  expect(beside('late')).toBe('ok /flows')
  expect(beside('exports nothing')).toBe('bad /agents?state=exports+nothing')
  expect(beside('losing data')).toBe('bad /agents?state=losing+data')
  expect(beside('backlog')).toBe('warn /agents?state=backlog')
  expect(beside('source stopped')).toBe('warn /agents?state=source+stopped')

  expect(lead(flowing({ delivery: [two(FLOWING), two(IDLE)] }))).toBe('ok /flows')
  expect(lead(flowing({ delivery: [two(FLOWING), two(UNKNOWN)] }, 1n))).toBe('info /usage')
  expect(lead(flowing({ delivery: [two(IDLE)] }))).toBe('info /flows')
  expect(lead(flowing({ delivery: [two(FLOWING)], unreadable }))).toBe('warn /agents')
  expect(lead(flowing({}))).toBe('info /flows')
})

test('a rate alone is no good news', () => {
  const claims = flowing({ delivery: [two(DeliveryState.BACKLOG)], conditions: [{ filter: 'backlog', agents: 2n }] })
  expect(claims.map(({ title }) => title)).toEqual(['2 agents with a backlog'])
})

test('the worst verdict or violation says whether it is protected', () => {
  const { PROTECTED, EXPOSED, UNKNOWN, COUNTED, EXEMPT } = Protection
  const protects = (verdicts: Protection[], changes = {}, removed = false) => {
    const overlays = verdicts.map((protection) => ({ removed, verdict: { protection } }))
    const compliance = create(ComplianceSchema, { rules: ['mask'], agents: 2n, compliant: 2n, ...changes })
    return lead(isProtected(create(LeaksSchema, { overlays }), compliance))
  }
  expect(protects([PROTECTED])).toBe('ok /leaks')
  expect(protects([PROTECTED, EXPOSED])).toBe('bad /leaks')
  expect(protects([PROTECTED, UNKNOWN])).toBe('warn /leaks')
  for (const unproven of [[], [COUNTED], [EXEMPT]]) expect(protects(unproven)).toBe('info /leaks')
  expect(protects([PROTECTED], {}, true)).toBe('info /leaks')
  expect(protects([EXPOSED], {}, true)).toBe('bad /leaks')
  expect(protects([PROTECTED], { compliant: 1n, violating: 1n })).toBe('bad /compliance')
  expect(protects([PROTECTED], { compliant: 1n, unknown: 1n })).toBe('warn /compliance')
  expect(protects([PROTECTED], { unreadable })).toBe('warn /agents')
})

test('a replaced pod is in the verdict on the last hour, and absent from compliance', () => {
  const verdict = { protection: Protection.PROTECTED, headline: 'Protected: 116 collectors' }
  const compliance = create(ComplianceSchema, { rules: ['mask'], agents: 115n, compliant: 115n, absent: 1n })
  const claims = isProtected(create(LeaksSchema, { overlays: [{ verdict }] }), compliance)
  expect(claims.map(({ title }) => title)).toEqual([verdict.headline, '115 compliant now, 1 absent'])
})

test('the rollout that needs an operator leads what is changing', () => {
  const { RUNNING, PAUSED, HALTED, ROLLING_BACK } = RolloutState
  const changes = (states: RolloutState[], crashed = 0n) =>
    lead(
      whatChanges(
        states.map((rolloutState, id) => create(RolloutSchema, { id: String(id), rolloutState, total: { crashed } })),
      ),
    )
  expect(changes([])).toBe('ok /rollouts')
  expect(changes([RUNNING])).toBe('ok /rollouts/0')
  expect(changes([RUNNING], 1n)).toBe('warn /rollouts/0')
  expect(changes([RUNNING, ROLLING_BACK])).toBe('info /rollouts/1')
  expect(changes([RUNNING, PAUSED])).toBe('warn /rollouts/1')
  expect(changes([RUNNING, PAUSED, HALTED])).toBe('bad /rollouts/2')
})
