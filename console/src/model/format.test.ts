import { expect, test } from 'vitest'
import { ago, duration, parseRevision, parseUtc, percent, printable, timestamp } from './format'

test('a percentage never rounds to all or to none', () => {
  expect([percent(99_999, 100_000), percent(1, 100_000), percent(3n, 3n), percent(0, 0)]).toEqual([
    '99.9%',
    '<0.1%',
    '100%',
    '0%',
  ])
})

test('a duration has at most two units', () => {
  expect([0, 250, 90_000, 3_605_000, 90_061_000].map((ms) => duration(ms))).toEqual([
    '0s',
    '250ms',
    '1m 30s',
    '1h',
    '1d 1h',
  ])
  expect([500, 125_000, -7_200_000].map(ago)).toEqual(['just now', '2m ago', 'in 2h'])
})

test('times are UTC, and one that is out of range does not throw', () => {
  expect(timestamp(parseUtc('2030-01-02T03:04'))).toBe('2030-01-02 03:04:00 UTC')
  expect(timestamp(2n ** 63n)).toBe('invalid time')
})

test('invalid URL parameters read as unset', () => {
  expect([parseUtc(''), parseUtc('soon'), parseRevision('-1'), parseRevision('9'.repeat(30))]).toEqual([0n, 0n, 0n, 0n])
})

test("an agent's text cannot colour, reorder or hide itself", () => {
  expect(printable('\x1b[1;31ma\x1b[0m\tb\n\u202ec\x07')).toBe('a\tb\n\\u202ec\\u0007')
})
