import { CheckKind, OnStop, type Check, type Gate, type Size, type WaveSpec } from '../gen/muster/v1/types_pb'
import { count, plural } from './format'
import { enumLabel } from './status'

export function sizeLabel(size: Size | undefined): string {
  if (size?.size.case === undefined) return 'the rest'
  return size.size.case === 'count' ? count(size.size.value) : `${size.size.value}%`
}

/** With `groupBy`, the size counts groups instead of agents. */
export function waveSizeLabel(spec: WaveSpec | undefined): string {
  const size = spec?.size?.size
  const label = sizeLabel(spec?.size)
  if (!spec?.groupBy || size?.case === undefined) return label
  return `${size.case === 'count' ? plural(size.value, 'group') : `${label} of groups`} by ${spec.groupBy}`
}

/** Such as `40 rows: eu, us, …`. */
export function withExamples(total: bigint, noun: string, examples: string[]): string {
  const names = examples.map((example) => example || '(no value)')
  return `${plural(total, noun)}: ${[...names, ...(total > names.length ? ['…'] : [])].join(', ')}`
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
