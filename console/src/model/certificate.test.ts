import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CaveatSchema, CertificateSummarySchema } from '../gen/muster/v1/proof_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { discrepancies, placeOf, statusSegments, verdict, whereToLook } from './certificate'

const summary = create(CertificateSummarySchema, {
  family: 'logs',
  revision: 2n,
  members: 110n,
  exceptions: 1n,
  absent: 6n,
  statuses: [
    { status: 'pending pickup', agents: 1n },
    { status: 'converged', agents: 109n },
  ],
})

test('the verdict and the bar come from the certificate', () => {
  expect(verdict(summary)).toBe('109 of 110 agents ran r2, with 1 exception')
  expect(verdict({ ...summary, exceptions: 0n })).toBe('All 110 agents ran r2')
  expect(statusSegments(summary).map(({ tone }) => tone)).toEqual(['ok', 'warn'])
})

test('only counts that differ from the certificate are explained', () => {
  const agrees = create(RolloutSchema, { absent: 6n, total: { converged: 109n, pendingPickup: 1n } })
  expect(discrepancies(agrees, summary)).toEqual([])
  const differs = create(RolloutSchema, { absent: 7n, total: { converged: 109n, notReached: 1n } })
  expect(discrepancies(differs, summary)).toEqual([
    expect.stringContaining('7 agents were absent at the start, and 6 still at the end'),
    expect.stringContaining('count 1 not reached.'),
  ])
})

test.each([
  ['limit', 'sensitive data', true, 'limit'],
  ['not verified', 'leak tests', true, 'note'],
  ['not verified', 'leak tests', false, 'warning'],
  ['not verified', 'approval in family web', true, 'warning'],
  ['overridden', 'check leaks', true, 'warning'],
  ['a newer kind', '', true, 'warning'],
])('a caveat "%s: %s" (verdict: %s) is a %s', (kind, subject, hasVerdict, place) => {
  expect(placeOf(create(CaveatSchema, { kind, subject }), hasVerdict)).toBe(place)
})

test.each([
  ['not verified', 'agent wave 1: check flow', '/flows'],
  ['not verified', 'agent wave 1: check leaks', '/leaks'],
  ['not verified', 'leak tests', undefined],
  ['overridden', 'agent wave 1: check flow', undefined],
])('a caveat "%s: %s" leads to %s', (kind, subject, to) => {
  expect(whereToLook({ kind, subject })?.to).toBe(to)
})
