import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CoverageCountsSchema, HostListFormat } from '../gen/muster/v1/coverage_pb'
import { coverageSegments, expectedLabel, gapCount } from './coverage'
import { sum } from './format'

test('every expected collector is covered or is one kind of gap', () => {
  const fields = { expected: 31n, covered: 16n, missing: 8n, silent: 4n, outdated: 2n, unmanaged: 1n }
  const counts = create(CoverageCountsSchema, fields)
  expect(gapCount(counts)).toBe(15n)
  expect(sum(coverageSegments(counts).map(({ value }) => value))).toBe(31n)
})

test('a count is a minimum, and a host list names its format', () => {
  expect(expectedLabel({ format: HostListFormat.UNSPECIFIED, expected: 1n })).toBe('At least 1 agent')
  expect(expectedLabel({ format: HostListFormat.TABLE, expected: 1200n })).toBe('1,200 hosts from a table')
})
