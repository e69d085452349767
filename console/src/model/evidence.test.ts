import { create, type MessageInitShape } from '@bufbuild/protobuf'
import { expect, test } from 'vitest'
import { CheckEvidenceSchema, WaveRolloutSchema } from '../gen/muster/v1/rollouts_pb'
import { CheckKind, Outcome, ReasonKind } from '../gen/muster/v1/types_pb'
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

test('too few healthy agents fail the check only once failures have stopped the gate', () => {
  const checks = [
    { spec: { kind: HEALTHY }, result: { outcome: Outcome.INCONCLUSIVE, why: { kind: ReasonKind.TOO_FEW_HEALTHY } } },
  ]
  const outcome = (gate: Outcome, kind: ReasonKind) =>
    waveChecks(create(WaveRolloutSchema, { checks, result: { outcome: gate, why: { kind } } }))[0]?.check.result
      ?.outcome
  expect(outcome(Outcome.FAIL, ReasonKind.FAILURES)).toBe(Outcome.FAIL)
  expect(outcome(Outcome.FAIL, ReasonKind.CHECK_FAILED)).toBe(Outcome.INCONCLUSIVE)
  expect(outcome(Outcome.INCONCLUSIVE, ReasonKind.TOO_FEW_HEALTHY)).toBe(Outcome.INCONCLUSIVE)
})
