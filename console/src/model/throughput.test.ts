import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { ThroughputHistorySchema } from '../gen/muster/v1/usage_pb'
import { cluster, runsOf } from './throughput'

test('a missing step breaks the line, and a zero does not', () => {
  const points = [0n, 10n, 30n].map((fromMs) => ({ fromMs, throughput: { sent: fromMs === 10n ? 0 : 5 } }))
  const runs = runsOf(create(ThroughputHistorySchema, { stepMs: 10n, points }))
  expect(runs.map((run) => run.map(({ sent }) => sent))).toEqual([[5, 0], [5]])
})

test('a long row of close markers does not become one group', () => {
  expect(cluster([0, 10, 20, 30, 100], (x) => x, 25)).toEqual([[0, 10, 20], [30], [100]])
})
