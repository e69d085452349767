import { create } from '@bufbuild/protobuf'
import { CheckAnswerSchema, type CheckAnswer, type CheckEvidence, type WaveRollout } from '../gen/muster/v1/rollouts_pb'
import { CheckKind, MemberStatus, Outcome, ReasonKind, Symptom, type Verdict } from '../gen/muster/v1/types_pb'
import { outcomeStatus, type Status } from './status'
import { ACCEPTED, CPU, FAILED, MEMORY, QUEUE, SENT, type Quantity } from './usage'

export interface WaveCheck {
  check: CheckAnswer
  evidence?: CheckEvidence
}

/** A wave's checks with their evidence. The server lists checks only while it judges the wave, but keeps the evidence. */
export function waveChecks({ checks, evidence, spec, result }: WaveRollout): WaveCheck[] {
  const kept = new Map([
    [CheckKind.FLOW, evidence?.flow],
    [CheckKind.RESOURCES, evidence?.resources],
    [CheckKind.LEAKS, evidence?.leaks],
  ])
  const ended = [...kept.keys()]
    .filter((kind) => kept.get(kind) && !checks.some((check) => check.spec?.kind === kind))
    .map((kind) => {
      const observe = spec?.gate?.checks.find((check) => check.kind === kind)?.observe
      return create(CheckAnswerSchema, { spec: { kind }, observe })
    })
  return [...checks, ...ended].map((check) => ({
    check: failsGate(check, result) ? { ...check, result } : check,
    evidence: check.spec && kept.get(check.spec.kind),
  }))
}

/** The server holds failed agents against the gate, and leaves the checks that they fall short of inconclusive. */
function failsGate({ spec, result }: CheckAnswer, gate: Verdict | undefined): boolean {
  if (gate?.outcome !== Outcome.FAIL || gate.why?.kind !== ReasonKind.FAILURES) return false
  if (spec?.kind === CheckKind.HEALTHY && gate.why.status === MemberStatus.UNHEALTHY) return true
  const shortfall = result?.why?.kind
  return shortfall === ReasonKind.TOO_FEW_HEALTHY || shortfall === ReasonKind.TOO_FEW_CONVERGED
}

/** A check that passes without one passing member lets the wave go on, but has shown nothing. */
export function checkStatus(result: Verdict | undefined, evidence: CheckEvidence | undefined): Status {
  if (evidence?.accepted) return { label: 'failure accepted', tone: 'warn' }
  if (evidence?.outcome === Outcome.PASS && evidence.passed === 0) return { label: 'not verified', tone: 'muted' }
  const outcome = evidence?.outcome ?? result?.outcome
  return outcome === undefined ? { label: 'not run', tone: 'muted' } : outcomeStatus(outcome)
}

/** The sampled members by result. */
export const sampleSegments = (evidence: CheckEvidence): (Status & { value: bigint })[] => [
  { label: 'passed', tone: 'ok', value: BigInt(evidence.passed) },
  { label: 'failed', tone: 'bad', value: BigInt(evidence.failed) },
  { label: 'waiting', tone: 'info', value: BigInt(evidence.waiting) },
  { label: 'without samples', tone: 'warn', value: BigInt(evidence.noSamples) },
  { label: 'not comparable', tone: 'muted', value: BigInt(evidence.noBaseline) },
  { label: 'idle', tone: 'muted', value: BigInt(evidence.idle) },
]

const SYMPTOMS: Partial<Record<Symptom, { label: string; shownBy: Quantity[] }>> = {
  [Symptom.FAILING]: { label: 'loses or refuses data', shownBy: [FAILED, SENT] },
  [Symptom.STALLED]: { label: 'has an exporter that sends nothing', shownBy: [QUEUE, SENT] },
  [Symptom.QUEUE_GROWING]: { label: 'has a growing queue', shownBy: [QUEUE, SENT] },
  [Symptom.DROPPING]: { label: 'drops data', shownBy: [ACCEPTED, SENT] },
  [Symptom.NO_INPUT]: { label: 'has lost a source', shownBy: [ACCEPTED] },
  [Symptom.REPEATING]: { label: 'sends records twice', shownBy: [ACCEPTED, SENT] },
  [Symptom.CPU]: { label: 'uses more CPU', shownBy: [CPU, ACCEPTED] },
  [Symptom.MEMORY]: { label: 'uses more memory', shownBy: [MEMORY, ACCEPTED] },
  [Symptom.LEAKING]: { label: 'exports sensitive data unmasked', shownBy: [] },
}

/** A symptom in words, and the quantities that show it. */
export const describeSymptom = (symptom: Symptom) =>
  SYMPTOMS[symptom] ?? { label: 'fails the check', shownBy: [ACCEPTED, SENT] }
