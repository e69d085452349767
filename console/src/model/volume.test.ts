import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { VolumeRowSchema, VolumeSchema } from '../gen/muster/v1/usage_pb'
import { describeChange, parseDays, volumeCsv } from './volume'

const DAY_MS = 86_400_000n
const period = { previousFromMs: 0n, fromMs: DAY_MS, toMs: 2n * DAY_MS }

test('a period that is not offered is a week', () => {
  expect(['1', '90', '', '5', '-1', 'x'].map(parseDays)).toEqual([1, 90, 7, 7, 7, 7])
})

test.each([
  [1, 5n, '+100%'],
  [12.5, 5n, '+1,250%'],
  [-0.004, 5n, '0%'],
  [-0.999, 5n, '−99%'],
  [-1, 0n, '−100%'],
  [undefined, 5n, 'new'],
])('a change of %s with %s records is %s', (change, records, text) => {
  expect(describeChange(create(VolumeRowSchema, { change, records }), create(VolumeSchema, period))).toBe(text)
})

test('no row is new while nothing earlier is stored', () => {
  const volume = create(VolumeSchema, { ...period, previousFromMs: period.fromMs })
  expect(describeChange(create(VolumeRowSchema, { records: 5n }), volume)).toBe('–')
})

test('the CSV keeps names as text and numbers as numbers, and leaves what is not counted empty', () => {
  const row = { name: '=1+1', team: '@a,"b"', family: 'f', signal: 'logs', records: 5n, previousRecords: 10n }
  const volume = create(VolumeSchema, { ...period, rows: [{ ...row, change: -0.5 }] })
  const [header, line] = volumeCsv(volume, 'source')

  expect(header).toMatch(/^"source","team","family","signal","records","failed","bytes",/)
  expect(line).toBe(
    `"'=1+1","'@a,""b""","f","logs",5,0,"",10,"",-0.5,` +
      '"1970-01-01T00:00:00.000Z","1970-01-02T00:00:00.000Z","1970-01-03T00:00:00.000Z"\r\n',
  )
  expect(volumeCsv(volume, 'team')[0]).toMatch(/^"team","family","signal","records","dropped","failed",/)
})
