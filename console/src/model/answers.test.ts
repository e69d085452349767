import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { GroupAgentsResponseSchema } from '../gen/muster/v1/agents_pb'
import { LeaksSchema, Protection } from '../gen/muster/v1/leaks_pb'
import { ComplianceSchema } from '../gen/muster/v1/overlays_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { CollectorErrorSchema, RolloutState } from '../gen/muster/v1/types_pb'
import { FlowMapSchema, FlowNodeKind } from '../gen/muster/v1/usage_pb'
import { currentExportErrors, isFlowing, isProtected, whatChanges, whatRuns, type Claim } from './answers'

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
  expect(runs({ groups: [well] }, 'late', 1n)).toBe('warn /coverage?kind=missing')
  expect(runs({ groups: [well], unreadable })).toBe('warn /agents')
  expect(runs({})).toBe('info /connect')
})

test('data flows only if every sender is measured, and none loses it or exports nothing', () => {
  const flows = (changes: object, idle = 0n, rest = {}) => {
    const traffic = { agents: 2n, measured: 2n, rates: [{ perSecond: 5 }], ...changes }
    const nodes = [FlowNodeKind.SOURCE, FlowNodeKind.ROLE, FlowNodeKind.DESTINATION].map((kind) => ({ kind, traffic }))
    return lead(isFlowing(create(FlowMapSchema, { nodes, agents: 3n, measured: 2n, ...rest }), idle))
  }
  expect(flows({})).toBe('ok /flows')
  expect(flows({}, 2n)).toBe('bad /agents?state=exports+nothing')
  expect(flows({ losing: 1n })).toBe('bad /agents?state=losing+data')
  expect(flows({ failed: 1 })).toBe('warn /flows')
  expect(flows({ measured: 1n })).toBe('info /usage')
  expect(flows({ rates: [{ perSecond: 0 }] })).toBe('info /flows')
  expect(flows({}, 0n, { unreadable })).toBe('warn /agents')
  expect(flows({}, 0n, { nodes: [] })).toBe('info /flows')
})

const sending = (perSecond: number, measured = 2n) =>
  create(FlowMapSchema, {
    nodes: [
      { kind: FlowNodeKind.SOURCE, traffic: { agents: 2n, measured: 2n, rates: [{ perSecond: 5 }] } },
      { kind: FlowNodeKind.DESTINATION, traffic: { agents: 2n, measured, rates: [{ perSecond }] } },
    ],
  })

test('an exporter that retries is amber while the rates still look good, until its errors stop', () => {
  const after = (nowMs: number, changes = {}) => {
    const error = {
      kind: 'exporter',
      component: 'otlp_http',
      cause: 'HTTP 503',
      agents: 2n,
      examples: ['a'],
      ...changes,
    }
    const errors = ['Will retry', 'Dropping data'].map((message) => create(CollectorErrorSchema, { ...error, message }))
    return isFlowing(sending(5), 0n, currentExportErrors(errors, nowMs))
  }
  expect(after(60_000)).toEqual([
    { tone: 'warn', title: 'Exporter otlp_http fails on 2 agents (HTTP 503)', to: '/agents/a' },
  ])
  expect(lead(after(80_000))).toBe('ok /flows')
  expect(lead(after(0, { warning: true }))).toBe('ok /flows')
  expect(lead(after(0, { kind: 'receiver' }))).toBe('ok /flows')
})

test('a backlog is amber without any error', () => {
  expect(isFlowing(sending(5), 0n, [], 1n)).toMatchObject([{ tone: 'warn', title: '1 agent has a backlog' }])
})

test('records are called undelivered only if every exporter is measured', () => {
  const claims = isFlowing(sending(0), 0n)
  expect(claims).toMatchObject([{ tone: 'warn' }])
  expect(claims[0]?.title).toMatch(/^Records are received at 5.*, but none are delivered$/)
  expect(lead(isFlowing(sending(0, 1n), 0n))).toBe('info /flows')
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

test('the overview claims a loss only if records fail', () => {
  const titles = (failed: number) => {
    const nodes = [{ kind: FlowNodeKind.ROLE, traffic: { losing: 2n, failed } }]
    return isFlowing(create(FlowMapSchema, { nodes }), 0n).map(({ title }) => title)
  }
  expect(titles(0)).toEqual(['2 agents failing to deliver', 'No export is measured'])
  expect(titles(5)[1]).toContain('Records fail at')
})
