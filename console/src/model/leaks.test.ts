import { create } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { LeakStatus, OverlayLeaksSchema } from '../gen/muster/v1/leaks_pb'
import { headline, withAction } from './leaks'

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
