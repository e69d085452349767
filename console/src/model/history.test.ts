import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CatalogChangeKind, CatalogChangeSchema, Registration } from '../gen/muster/v1/proof_pb'
import { differences, firstFilledPage } from './history'

const entry = (revision: bigint, deliveryHash: string, version = '') => ({
  registration: Registration.REGISTERED,
  agent: { family: 'logs', role: 'agent', revision, deliveryHash },
  version,
})
const described = (change: MessageInitShape<typeof CatalogChangeSchema>) =>
  differences(create(CatalogChangeSchema, change)).map(({ from, to }) => `${from} > ${to}`)
const { ADDED, CONFIG, VERSION } = CatalogChangeKind

test('each kind of change shows its own two sides', () => {
  expect(described({ kinds: [CONFIG, VERSION], before: entry(1n, 'a'), after: entry(2n, 'b', '0.150.0') })).toEqual([
    'logs/agent r1 > logs/agent r2',
    'unknown > 0.150.0',
  ])
  expect(described({ kinds: [ADDED], before: { registration: Registration.NOT_YET }, after: entry(2n, 'b') })).toEqual([
    'not registered yet > logs/agent r2',
  ])
})

test('a change within one revision shows the hashes', () => {
  expect(described({ kinds: [CONFIG], before: entry(1n, 'a'), after: entry(1n, 'b') })).toEqual([
    'logs/agent r1 (a) > logs/agent r1 (b)',
  ])
})

test('empty pages are skipped, up to the last', async () => {
  const pages = [[], [], ['web-1'], [], []]
  const load = (token: string) => {
    const index = Number(token)
    return Promise.resolve({ rows: pages[index] ?? [], nextPageToken: index < 4 ? String(index + 1) : '' })
  }
  expect(await firstFilledPage('', load, ({ rows }) => rows)).toEqual({ rows: ['web-1'], nextPageToken: '3' })
  expect(await firstFilledPage('3', load, ({ rows }) => rows)).toEqual({ rows: [], nextPageToken: '' })
})
