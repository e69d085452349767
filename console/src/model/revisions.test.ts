import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { RevisionFailureSchema } from '../gen/muster/v1/change_types_pb'
import { RevisionState } from '../gen/muster/v1/types_pb'
import { startingRevision } from './revisions'

const head = { stable: 2n, latest: 3n }
const failure = create(RevisionFailureSchema, { rolledBack: true })

test('an edit starts from the stable revision when the latest was abandoned', () => {
  expect(startingRevision([{ number: 3n, revisionState: RevisionState.VALIDATED, failure }], head)).toBe(2n)
  expect(startingRevision([{ number: 3n, revisionState: RevisionState.REJECTED }], head)).toBe(2n)
  expect(startingRevision([{ number: 3n, revisionState: RevisionState.SUPERSEDED }], head)).toBe(2n)
})

test('an edit continues from pending work, and from a failure when nothing is stable', () => {
  expect(startingRevision([{ number: 3n, revisionState: RevisionState.DRAFT }], head)).toBe(3n)
  const failed = [{ number: 3n, revisionState: RevisionState.VALIDATED, failure }]
  expect(startingRevision(failed, { stable: 0n, latest: 3n })).toBe(3n)
})
