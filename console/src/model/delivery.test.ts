import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { DifferenceResult, QueueLossSchema, RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { ReasonKind, RolloutState } from '../gen/muster/v1/types_pb'
import { ListBacklogsResponseSchema } from '../gen/muster/v1/usage_pb'
import { describeBacklogs, describeDifferences, describeLoss } from './delivery'
import { needsOperator, questionOf, verbsOf } from './rollout'

const loss = (fields: MessageInitShape<typeof QueueLossSchema>) => describeLoss(create(QueueLossSchema, fields))

test('a measured zero is calm, and an estimate is a loss', () => {
  const summary = '0 of 48,200 records dropped'
  expect(loss({ summary })).toEqual({ label: summary, tone: 'muted' })
  expect(loss({ summary: 'about 4,475', estimatedRecords: 4475n, unknownAgents: 1n })).toEqual({
    label: 'Data lost: about 4,475',
    tone: 'bad',
  })
})

test('a loss without a summary is not shown, and an unknown one is not calm', () => {
  expect(loss({})).toBeUndefined()
  expect(loss({ summary: '1 agent left', unknownAgents: 1n })?.label).toBe('Data loss unknown: 1 agent left')
})

test('the largest backlogs are named, and the rest counted', () => {
  const backlogs = [{ name: 'web-1', exporters: ['otlp_http'], records: 785n }]
  expect(describeBacklogs(create(ListBacklogsResponseSchema))).toBeUndefined()
  expect(describeBacklogs(create(ListBacklogsResponseSchema, { backlogs, agents: 3n, records: 900n }))).toEqual({
    title: 'A restart or stop would drop the backlog in memory of 3 agents (about 900 records)',
    lines: ['web-1: otlp_http (about 785 records)', 'and 2 more agents'],
  })
})

test('a comparison replaces the volumes, and marks what the change does not explain', () => {
  const lines = (comparison?: MessageInitShape<typeof RolloutSchema>['comparison']) =>
    describeDifferences(
      create(RolloutSchema, { comparison, roles: [{}, {}], volumeChanges: [{ summary: 'fewer bytes' }] }),
    )
  const difference = { summary: 'source otlp: 24 → 3 logs/s', agents: 1, role: 'web', result: DifferenceResult.ASKS }

  expect(lines()).toEqual([{ label: 'Fewer bytes', tone: 'info' }])
  expect(lines({ summary: 'volume is unchanged' })).toEqual([{ label: 'Volume is unchanged', tone: 'muted' }])
  expect(lines({ differences: [difference] })).toEqual([
    { label: 'Source otlp: 24 → 3 logs/s (1 agent of role web, not explained)', tone: 'warn' },
  ])
})

test('a rollout asks only while it is paused, and then has no Resume', () => {
  const inState = (rolloutState: RolloutState) =>
    create(RolloutSchema, { rolloutState, causes: [{ kind: ReasonKind.UNEXPLAINED }] })
  const paused = inState(RolloutState.PAUSED)

  expect([questionOf(paused)?.kind, needsOperator(paused)]).toEqual([ReasonKind.UNEXPLAINED, true])
  expect(verbsOf(paused)).toEqual(['halt', 'rollback'])
  expect(questionOf(inState(RolloutState.HALTED))).toBeUndefined()
})
