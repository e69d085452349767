import { create } from '@bufbuild/protobuf'
import { QueryClient, QueryObserver } from '@tanstack/react-query'
import { expect, test, vi } from 'vitest'
import { RolloutSchema } from '../../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../../gen/muster/v1/types_pb'
import { resultQuery } from './useRollout'

// The client reads its address when it is imported.
vi.hoisted(() => vi.stubGlobal('location', { origin: 'http://127.0.0.1' }))

test('completion drops the earlier result and reads it again', async () => {
  const answers = ['nothing has arrived', 'records arrive']
  const queryFn = () => Promise.resolve(answers.shift())
  const query = (rolloutState: RolloutState) => ({
    ...resultQuery(create(RolloutSchema, { id: 'ro-1', rolloutState })),
    queryFn,
  })
  const observer = new QueryObserver(new QueryClient(), query(RolloutState.RUNNING))
  const unsubscribe = observer.subscribe(vi.fn())
  const shown = () => observer.getCurrentResult().data
  await expect.poll(shown).toBe('nothing has arrived')
  observer.setOptions(query(RolloutState.COMPLETED))
  expect(shown()).toBeUndefined()
  await expect.poll(shown).toBe('records arrive')
  unsubscribe()
})
