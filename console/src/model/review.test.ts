import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { DiffManifestsResponseSchema, type ObjectDiffSchema } from '../gen/muster/v1/authoring_pb'
import { PreviewResponseSchema } from '../gen/muster/v1/families_pb'
import { RequirementKind } from '../gen/muster/v1/types_pb'
import { confirms, isStartable, reviewOf } from './review'

const review = (object: MessageInitShape<typeof ObjectDiffSchema>) =>
  reviewOf(create(DiffManifestsResponseSchema, { objects: [object] }))

const preview = (digests: string[], agents = 1n) =>
  create(PreviewResponseSchema, { groups: digests.map((digest) => ({ digest, agents })) })

test('a manifest that Apply would refuse has no review', () => {
  const refused = create(DiffManifestsResponseSchema, { errors: ['no such exporter', 'a literal secret'] })
  expect(() => reviewOf(refused)).toThrow('no such exporter\na literal secret')
})

test('a finding of both the preview and the validation is shown once', () => {
  const [both, other] = [
    { role: 'agent', message: 'no queue' },
    { role: 'gateway', message: 'no queue' },
  ]
  const { findings } = review({ preview: { findings: [both] }, result: { findings: [both, other] } })
  expect(findings).toMatchObject([both, other])
})

test('only a routine preview without refusals starts from the dialog', () => {
  expect(isStartable(review({ preview: {} }))).toBe(true)
  expect(isStartable(review({ preview: {}, startErrors: [{ message: 'no agent matches' }] }))).toBe(false)
  expect(isStartable(review({ preview: { requirements: [{ kind: RequirementKind.APPROVALS }] } }))).toBe(false)

  const refused = review({ startErrors: [{ message: 'no such plan' }] })
  expect([isStartable(refused), refused.refusals]).toEqual([false, ['no such plan']])
})

test('a confirmation covers other numbers of agents, and fewer diffs', () => {
  expect(confirms(preview(['a', 'b']), preview(['b', 'a'], 7n))).toBe(true)
  expect(confirms(preview(['a', 'b']), preview(['a']))).toBe(true)
})

test('a confirmation does not cover a new diff, takeover or conflict', () => {
  const shown = preview(['a'])
  const { takeoverCounts } = create(PreviewResponseSchema, { takeoverCounts: [{ family: 'edge', agents: 1n }] })

  expect(confirms(shown, preview(['a', 'b']))).toBe(false)
  expect(confirms(shown, { ...shown, takeoverCounts })).toBe(false)
  expect(confirms(shown, { ...shown, conflicts: ['web-1'] })).toBe(false)
})
