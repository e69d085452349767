import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { LiveRoleSchema, UsageComponentKind } from '../gen/muster/v1/usage_pb'
import { liveFlows } from './livePipeline'
import type { Component } from './pipeline'

const live = (revision: bigint, measured: bigint, outgoing: number, hasOmitted = false) => ({
  revision,
  agents: measured,
  measured,
  hasOmitted,
  components: [{ kind: UsageComponentKind.RECEIVER, id: 'otlp', signal: 'logs', outgoing }],
})

function labels(revisions: ReturnType<typeof live>[], fields: Partial<Component> = {}) {
  const component: Component = { kind: 'receiver', name: 'otlp', signals: ['logs'], settings: [], ...fields }
  return liveFlows(create(LiveRoleSchema, { revisions }), component, 2n).map(({ label }) => label)
}

test('one revision shows its total, and two show what one agent does', () => {
  expect(labels([live(2n, 10n, 500)])).toEqual(['500/s accepted'])
  expect(labels([live(2n, 1n, 20), live(1n, 9n, 450)])).toEqual(['r2: 20/s accepted', 'r1: 50/s accepted'])
})

test('a revision has no rate for a component that it lacks', () => {
  const both = [live(2n, 1n, 20), live(1n, 9n, 450)]
  expect(labels(both, { change: 'added' })).toEqual(['r2: 20/s accepted'])
  expect(labels(both, { change: 'removed' })).toEqual(['r1: 50/s accepted'])
  expect(labels([live(1n, 9n, 450)], { change: 'added' })).toEqual([])
})

test('a missing counter is a zero only if the agents are measured in full', () => {
  const silent = { name: 'file_log' }
  expect(labels([live(2n, 1n, 20)], silent)).toEqual(['0/s accepted'])
  expect(labels([live(2n, 1n, 20, true)], silent)).toEqual([])
  expect(labels([live(2n, 0n, 0)], silent)).toEqual([])
})
