import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { PackageProgressSchema } from '../gen/muster/v1/rollouts_pb'
import { Readiness, RoleReadinessSchema } from '../gen/muster/v1/upgrades_pb'
import { describeInstalls, upgradeTotals, worstFirst } from './versions'

const roles = [
  { role: 'ready', readiness: Readiness.READY, agents: 10n, behind: 7n },
  { role: 'unknown', readiness: Readiness.UNKNOWN, agents: 5n, behind: 5n },
  { role: 'blocked', readiness: Readiness.BLOCKED, agents: 4n, behind: 4n, blockedAgents: 3n },
  { role: 'bridge', readiness: Readiness.BLOCKED, agents: 1n, blockedAgents: 1n, bridge: true },
].map((role) => create(RoleReadinessSchema, role))

test('only agents that are behind in a role that passed are ready', () => {
  expect(upgradeTotals(roles)).toEqual({ agents: 19n, behind: 16n, ready: 7n, unknown: 5n, blocked: 3n })
})

test('blocked roles come first', () => {
  expect(worstFirst(roles).map(({ role }) => role)).toEqual(['blocked', 'bridge', 'unknown', 'ready'])
})

test('stages without agents are left out', () => {
  const progress = create(PackageProgressSchema, { downloading: 3n, downloadPercent: 40, installing: 1n })
  expect(describeInstalls(progress)).toBe('3 downloading (40%), 1 installing')
})
