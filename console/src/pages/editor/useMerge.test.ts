import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { GetManifestResponseSchema } from '../../gen/muster/v1/families_pb'
import { expectation } from './useMerge'

const manifest = (revision: bigint) =>
  create(GetManifestResponseSchema, { revision, latestRevision: 4n, yaml: `text of r${revision}` })

test('after a rollback, a save is compared with the edited revision and expects the latest', () => {
  expect(expectation('logs', manifest(3n), manifest(3n))).toEqual({
    key: 'logs',
    version: 4n,
    yaml: 'text of r3',
    name: 'r3',
    displaced: undefined,
    restores: false,
  })
})

test('an edit of an earlier revision names the one that it displaces', () => {
  expect(expectation('logs', manifest(2n), manifest(4n))).toMatchObject({ name: 'r2', displaced: 'r4', restores: true })
})

test('an edit of the rolled-back revision displaces nothing, and needs a change', () => {
  const expected = expectation('logs', manifest(4n), manifest(3n))
  expect(expected).toMatchObject({ name: 'r4', displaced: undefined, restores: false })
})
