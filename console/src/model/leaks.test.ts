import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { LeakStatus, OverlayLeaksSchema } from '../gen/muster/v1/leaks_pb'
import { CUSTOM, headline, toPeriod, withAction } from './leaks'

const of = (examined: bigint, matched: bigint, status: LeakStatus, samplePercent = 100) =>
  headline(
    create(OverlayLeaksSchema, {
      masks: true,
      total: { examined, matched, samplePercent, statuses: [{ status, agents: 1n }] },
    }),
  )

test('zero is good only for examined records of verified agents', () => {
  expect(of(0n, 0n, LeakStatus.IDLE)).toEqual({ label: 'No record was examined', tone: 'muted' })
  expect(of(1200n, 0n, LeakStatus.CLEAN)).toEqual({ label: '0 of 1,200 examined records matched', tone: 'ok' })
  expect(of(1200n, 0n, LeakStatus.BLIND).tone).toBe('info')
  expect(of(1200n, 1n, LeakStatus.LEAKED).tone).toBe('bad')
  expect(of(1200n, 0n, LeakStatus.CLEAN, 10).label).toContain('in a sample of 10%')
})

test('changing the action keeps the rest of a manifest', () => {
  const manifest = 'spec:\n  sensitive:\n    action: count\n    sample: 10%\n'
  expect(withAction(manifest, 'mask')).toBe(manifest.replace('count', 'mask'))
  expect(() => withAction('spec: {config: x}', 'mask')).toThrow('no patterns')
})

test('a zero begins after the last match', () => {
  const total = { examined: 900n, matched: 30n, samplePercent: 100 }
  const period = { lastMatchMs: 60_000n, examinedSince: 400n }
  expect(headline(create(OverlayLeaksSchema, { total, period })).label).toMatch(
    /^Last match at 1970-01-01 00:01:00.*\. 0 of 400 records since$/,
  )
})

test('a period includes its last day, and ends now if that day is not over', () => {
  const at = (day: string) => BigInt(Date.parse(day))
  const period = (last: string) => toPeriod(CUSTOM, '2026-07-01', last, Date.parse('2026-10-05T12:00Z'))
  expect(period('2026-09-30')).toMatchObject({ sinceMs: at('2026-07-01'), untilMs: at('2026-10-01') })
  expect([period('2026-10-05').untilMs, period('').untilMs]).toEqual([0n, 0n])
})
