import { CheckKind, OnStop, type Check, type Gate, type Size } from '../gen/muster/v1/types_pb'
import { count } from './format'
import { enumLabel } from './status'

export function sizeLabel(size: Size | undefined): string {
  if (size?.size.case === undefined) return 'the rest'
  return size.size.case === 'count' ? count(size.size.value) : `${size.size.value}%`
}

export function checkLabel(check: Check | undefined): string {
  if (check?.kind === CheckKind.PROMQL) return 'PromQL'
  return enumLabel(CheckKind, check?.kind ?? CheckKind.UNSPECIFIED)
}

export const gateLabel = (gate: Gate) =>
  `${gate.successPercent}% must converge; failure limit ${sizeLabel(gate.maxFailures)}`

export function onStopLabel(action: OnStop): string {
  switch (action) {
    case OnStop.DEFAULT:
      return 'Roll back the first wave, hold a later one, roll back all on crashes'
    case OnStop.HOLD:
      return 'Hold'
    case OnStop.ROLL_BACK_WAVE:
      return 'Roll back the wave'
    case OnStop.ROLL_BACK_ALL:
      return 'Roll back all'
    default:
      return 'Unknown'
  }
}
