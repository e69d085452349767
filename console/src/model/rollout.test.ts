import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { RolloutState, WaveState } from '../gen/muster/v1/types_pb'
import { rolloutTitle, undoneBy, unrecovered, verbBlocker, verbLabel, verbsOf } from './rollout'

test('an open rollout has one button that stops it', () => {
  const buttons = (rolloutState: RolloutState, parent = '') => {
    const rollout = create(RolloutSchema, { rolloutState, parent })
    return verbsOf(rollout)
      .filter((verb) => !verbBlocker(rollout, verb))
      .map((verb) => verbLabel(rollout, verb))
  }
  expect(buttons(RolloutState.RUNNING)).toEqual(['Pause', 'Undo'])
  expect(buttons(RolloutState.RUNNING, 'ro-1')).toEqual(['Halt'])
  expect(buttons(RolloutState.ROLLING_BACK)).toEqual(['Halt'])
  expect(buttons(RolloutState.AWAITING_APPROVAL)).toEqual(['Withdraw'])
})

const completed = (from: bigint, to: bigint, rest = {}) =>
  create(RolloutSchema, {
    id: `ro-${from}-${to}`,
    family: 'hosts',
    from,
    to,
    rolloutState: RolloutState.COMPLETED,
    ...rest,
  })

test('an undo says so, since its revision can have a higher number', () => {
  expect(rolloutTitle(completed(4n, 5n))).toBe('hosts r4 → r5')
  expect(rolloutTitle(completed(4n, 5n, { back: true }))).toBe('hosts r4 → r5 (undo)')
  expect(rolloutTitle(completed(1n, 2n, { overlay: { removal: true } }))).toBe('hosts r1 → r2 (removal)')
})

test('a change is undone by the next rollout that takes effect, if that goes back', () => {
  const [first, change, undo] = [completed(0n, 3n), completed(3n, 4n), completed(4n, 5n, { back: true })]
  expect(undoneBy(change, [completed(5n, 6n), undo, change, first])).toBe(undo)
  expect(undoneBy(first, [undo, change, first])).toBeUndefined()
  expect(undoneBy(change, [undo, first])).toBeUndefined()
  expect(undoneBy(change, [{ ...undo, rolloutState: RolloutState.RUNNING }, change])?.id).toBe(undo.id)
  for (const other of [{ rolloutState: RolloutState.ROLLED_BACK }, { parent: 'ro-9' }, { to: 4n }])
    expect(undoneBy(change, [{ ...undo, ...other }, change])).toBeUndefined()
  const removal = completed(3n, 4n, { overlay: { removal: true } })
  expect(undoneBy(first, [removal, first])).toBe(removal)
})

test('only a finished rollback has unrecovered agents, in the waves that it covered', () => {
  const waves = [WaveState.PASSED, WaveState.RETURNED].map((waveState) => ({ waveState, counts: { wasUnhealthy: 1n } }))
  const agents = (rolloutState: RolloutState) =>
    unrecovered(create(RolloutSchema, { rolloutState, roles: [{ waves }] }))
  expect([RolloutState.ROLLED_BACK, RolloutState.ROLLING_BACK].map(agents)).toEqual([1n, 0n])
})
