import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { RecipeSchema } from '../gen/muster/v1/authoring_pb'
import { TenantSchema, TenantState, TenantStepSchema } from '../gen/muster/v1/tenants_pb'
import { tenantStatus } from './status'
import {
  canDelete,
  canStartLatest,
  describeTeams,
  freeName,
  stepStatus,
  tenantQuestions,
  versionStatus,
} from './tenant'

const tenant = (fields: MessageInitShape<typeof TenantSchema>) => create(TenantSchema, fields)

test('the latest version can be started unless it is requested already, or the tenant is deleted', () => {
  expect(canStartLatest(tenant({ state: TenantState.UNUSED }))).toBe(false)
  expect(canStartLatest(tenant({ state: TenantState.UNUSED, latest: 1n }))).toBe(true)
  expect(canStartLatest(tenant({ state: TenantState.PENDING, latest: 2n, requested: 2n }))).toBe(false)
  expect(canStartLatest(tenant({ state: TenantState.LIVE, latest: 2n, requested: 1n }))).toBe(true)
  expect(canStartLatest(tenant({ state: TenantState.FAILED, latest: 2n, requested: 2n }))).toBe(true)
  expect(canStartLatest(tenant({ state: TenantState.LIVE, latest: 2n, deleted: true }))).toBe(false)
})

test('a grant has nothing to delete, and only a failed deletion can be repeated', () => {
  expect(canDelete(tenant({ state: TenantState.UNUSED }))).toBe(false)
  expect(canDelete(tenant({ state: TenantState.NOT_GRANTED, latest: 1n }))).toBe(true)
  expect(canDelete(tenant({ state: TenantState.PENDING, latest: 1n, deleted: true }))).toBe(false)
  expect(canDelete(tenant({ state: TenantState.FAILED, latest: 1n, deleted: true }))).toBe(true)
})

test('a tenant is shown as deleted only once its steps are out', () => {
  expect(tenantStatus(tenant({ state: TenantState.ROLLING_OUT, deleted: true })).label).toBe('rolling out')
  expect(tenantStatus(tenant({ state: TenantState.LIVE, deleted: true })).label).toBe('deleted')
})

test('a backend asks for a secret, and not for a variable', () => {
  const asked = (...keys: string[]) =>
    tenantQuestions(create(RecipeSchema, { questions: keys.map((key) => ({ key })) })).map(({ key, required }) => [
      key,
      required,
    ])
  expect(asked('secret', 'key_env', 'header')).toEqual([
    ['secret', true],
    ['header', false],
  ])
  expect(asked('secret')).toEqual([['secret', false]])
})

test('a second step of one recipe gets a name of its own', () => {
  expect(freeName('noise', [])).toBe('noise')
  expect(freeName('noise', [{ name: 'noise' }, { name: 'noise-2' }])).toBe('noise-3')
})

test('a step leads with its trouble, and is idle only if it is measured', () => {
  const label = (fields: MessageInitShape<typeof TenantStepSchema>, measured = true) =>
    stepStatus(create(TenantStepSchema, { live: true, ...fields }), measured).label
  expect(label({ live: false })).toBe('not live')
  expect(label({ stalled: 2n, failed: 1 })).toBe('stalled on 2 agents')
  expect(label({ incoming: 5, failed: 1 })).toBe('losing records')
  expect([label({ incoming: 5 }), label({}), label({}, false)]).toEqual(['live', 'idle', 'live'])
})

test('versions say which one runs, and what became of the last change', () => {
  const labels = (state: TenantState) =>
    [1n, 2n, 3n, 4n].map((it) => versionStatus(it, tenant({ state, live: 2n, requested: 3n, latest: 4n }))?.label)
  expect(labels(TenantState.PENDING)).toEqual([undefined, 'live', 'pending', 'not running'])
  expect(labels(TenantState.FAILED)).toEqual([undefined, 'live', 'failed', 'not running'])
  expect(labels(TenantState.NOT_GRANTED)).not.toContain('live')
})

test('a long list of teams is cut', () => {
  expect(describeTeams(['a'])).toBe('team a')
  expect(describeTeams(['a', 'b', 'c', 'd', 'e'])).toBe('teams a, b, c and 2 more')
  expect(describeTeams(['a', 'b', 'c', 'd'], Infinity)).toBe('teams a, b, c, d')
})
