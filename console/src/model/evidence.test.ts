import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CheckEvidenceSchema, WaveRolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { CheckKind, Outcome } from '../gen/muster/v1/types_pb'
import { checkStatus, waveChecks } from './evidence'

const { HEALTHY, FLOW, RESOURCES } = CheckKind
const rows = (wave: MessageInitShape<typeof WaveRolloutSchema>) =>
  waveChecks(create(WaveRolloutSchema, wave)).map(({ check, evidence }) => [
    check.spec?.kind,
    check.observe,
    evidence?.sampled,
  ])

test('evidence joins the check of an open wave', () => {
  const checks = [{ spec: { kind: HEALTHY } }, { spec: { kind: FLOW } }]
  expect(rows({ checks, evidence: { flow: { sampled: 3 } } })).toEqual([
    [HEALTHY, false, undefined],
    [FLOW, false, 3],
  ])
})

test('a wave that has ended still shows its evidence', () => {
  const spec = { gate: { checks: [{ kind: RESOURCES, observe: true }] } }
  expect(rows({ spec, evidence: { flow: { sampled: 3 }, resources: { sampled: 2 } } })).toEqual([
    [FLOW, false, 3],
    [RESOURCES, true, 2],
  ])
})

test('a pass without one passing member is not shown as a pass', () => {
  const label = (passed: number) =>
    checkStatus(undefined, create(CheckEvidenceSchema, { outcome: Outcome.PASS, passed })).label
  expect([0, 1].map(label)).toEqual(['not verified', 'passed'])
})
