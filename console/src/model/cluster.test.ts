import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { ClusterNodeSchema, RepairHoldSchema } from '../gen/muster/v1/cluster_pb'
import { holdTitle, nodeStatuses } from './cluster'

const labels = (node: MessageInitShape<typeof ClusterNodeSchema>) =>
  nodeStatuses(create(ClusterNodeSchema, node)).map(({ label }) => label)

test('a silent node is unreachable until it is lost', () => {
  expect(labels({ answers: true })).toEqual(['up'])
  expect(labels({})).toEqual(['unreachable'])
  expect(labels({ lost: true })).toEqual(['lost'])
})

test('a lost node is only a warning once its replicas have moved', () => {
  const tone = (replicas: number) => nodeStatuses(create(ClusterNodeSchema, { lost: true, replicas }))[0]?.tone
  expect([tone(3), tone(0)]).toEqual(['bad', 'warn'])
})

test('a wrong clock has a size and a direction', () => {
  expect(labels({ answers: true, clockAheadMs: 90_000n })).toEqual(['clock 1m 30s ahead'])
  expect(labels({ answers: true, clockAheadMs: -86_400_000n })).toEqual(['clock 1d behind'])
})

test('one problem of a node does not hide another', () => {
  const node = { answers: true, unreachable: true, clockAheadMs: 6000n, leaves: true, slow: true }
  expect(labels(node)).toEqual(['cannot be called', 'clock 6s ahead', 'leaving', 'slow disk'])
})

test('a hold names its operator and its end', () => {
  const hold = create(RepairHoldSchema, { actor: 'ann', untilMs: BigInt(Date.UTC(2027, 0, 9, 22)) })
  expect(holdTitle(hold)).toBe('Repair is held by ann until 2027-01-09 22:00:00 UTC')
})
