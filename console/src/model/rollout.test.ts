import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../gen/muster/v1/types_pb'
import { verbBlocker, verbLabel, verbsOf } from './rollout'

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
