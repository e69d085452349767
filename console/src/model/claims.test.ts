import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { ClaimSchema, ClaimSubject } from '../gen/muster/v1/status_pb'
import { claimPath } from './claims'

test("a claim about Muster's own cluster links to the cluster page", () => {
  expect(claimPath(create(ClaimSchema, { subject: ClaimSubject.CLUSTER }))).toBe('/cluster')
})
