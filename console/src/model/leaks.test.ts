import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { OverlayLeaksSchema, Protection } from '../gen/muster/v1/leaks_pb'
import { RolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../gen/muster/v1/types_pb'
import { CUSTOM, headline, isWidenedPastMasking, replacesVersion, shareLabel, toPeriod, withAction } from './leaks'

const total = { examined: 1200n, matched: 0n }

test.each([
  [Protection.PROTECTED, 'ok'],
  [Protection.EXPOSED, 'bad'],
  [Protection.UNKNOWN, 'warn'],
  [Protection.COUNTED, 'info'],
  [Protection.EXEMPT, 'muted'],
])('verdict %i is %s, whatever the counts', (protection, tone) => {
  const verdict = { protection, headline: 'Until 2026-07-01T08:34:00Z' }
  expect(headline(create(OverlayLeaksSchema, { total, verdict }))).toEqual({
    label: 'Until 2026-07-01 08:34:00 UTC',
    tone,
  })
})

test('a zero without a verdict is not green', () => {
  expect(headline(create(OverlayLeaksSchema, { total })).tone).toBe('muted')
})

test('changing the action keeps the rest of a manifest', () => {
  const manifest = 'spec:\n  sensitive:\n    action: count\n    sample: 10%\n'
  expect(withAction(manifest, 'mask')).toBe(manifest.replace('count', 'mask'))
  expect(() => withAction('spec: {config: x}', 'mask')).toThrow('no patterns')
})

test('a period includes its last day, and ends now if that day is not over', () => {
  const at = (day: string) => BigInt(Date.parse(day))
  const period = (last: string) => toPeriod(CUSTOM, '2026-07-01', last, Date.parse('2026-10-05T12:00Z'))
  expect(period('2026-09-30')).toMatchObject({ sinceMs: at('2026-07-01'), untilMs: at('2026-10-01') })
  expect([period('2026-10-05').untilMs, period('').untilMs]).toEqual([0n, 0n])
})

test('a period takes times of day, also an end after the page was opened', () => {
  const [first, last] = ['2026-07-01T07:22:52', '2026-07-01T09:30']
  expect(toPeriod(CUSTOM, first, last, Date.parse('2026-07-01T09:00Z'))).toMatchObject({
    sinceMs: BigInt(Date.UTC(2026, 6, 1, 7, 22, 52)),
    untilMs: BigInt(Date.UTC(2026, 6, 1, 9, 30)),
  })
  expect(toPeriod(CUSTOM, 'soon', '2026-13-45', 0)).toMatchObject({ sinceMs: 0n, untilMs: 0n })
})

test('a start that was widened to before masking is told from one that was chosen so', () => {
  const leaks = create(OverlayLeaksSchema, { period: { fromMs: 60_000n }, verdict: { fromMs: 112_000n } })
  const widened = (sinceMs?: bigint) => isWidenedPastMasking(leaks, { periodMs: 0n, sinceMs })
  expect([112_000n, 111_000n, undefined].map(widened)).toEqual([true, false, false])
})

test('protection for a part of the period is not green', () => {
  const verdict = { protection: Protection.PROTECTED, incomplete: 'in part' }
  expect(headline(create(OverlayLeaksSchema, { verdict })).tone).toBe('warn')
})

test('an empty chart has plain percentages on its axis', () => {
  expect([0, 0.005, 0.01].map((tick) => shareLabel(tick, 0))).toEqual(['0%', '0.5%', '1%'])
  expect(shareLabel(5e-8, 1e-7)).toBe('5E-6%')
})

test('a rollout of another revision replaces the one that counts, unless it was rolled back', () => {
  const replaces = (rolloutState: RolloutState, to = 2n) =>
    replacesVersion(create(RolloutSchema, { rolloutState, to }), 1n)
  expect(replaces(RolloutState.RUNNING)).toBe(true)
  expect(replaces(RolloutState.COMPLETED)).toBe(true)
  expect(replaces(RolloutState.ROLLED_BACK)).toBe(false)
  expect(replaces(RolloutState.RUNNING, 1n)).toBe(false)
})
