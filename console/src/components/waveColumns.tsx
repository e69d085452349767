import type { WaveSpec } from '../gen/muster/v1/types_pb'
import { count, duration } from '../model/format'
import { checkLabel, gateLabel, sizeLabel, waveSizeLabel } from '../model/plan'
import type { Column } from '../ui/DataTable'
import { Chips } from './Chips'

function limits(spec: WaveSpec): string[] {
  return [
    spec.selector,
    spec.zone && `zone ${spec.zone}`,
    spec.maxInFlight > 0 && `${count(spec.maxInFlight)} in flight`,
    spec.maxUnreachable && `${sizeLabel(spec.maxUnreachable)} unreachable`,
    spec.deadlineMs > 0n && `deadline ${duration(spec.deadlineMs)}`,
  ].filter((limit): limit is string => Boolean(limit))
}

/** The columns that describe a wave, in plans and in previews. */
export const WAVE_COLUMNS: Column<{ spec?: WaveSpec }>[] = [
  {
    header: 'Cumulative size',
    layout: 'wrap',
    cell: ({ spec }) => (
      <>
        {waveSizeLabel(spec)} {spec && <Chips items={limits(spec)} />}
      </>
    ),
  },
  { header: 'Soak', cell: ({ spec }) => duration(spec?.soakMs ?? 0) },
  {
    header: 'Gate',
    cell: ({ spec }) =>
      spec?.gate && <span title={`Minimum sample: ${spec.gate.minSample}`}>{gateLabel(spec.gate)}</span>,
  },
  {
    header: 'Checks',
    layout: 'wrap',
    cell: ({ spec }) => (
      <Chips
        items={(spec?.gate?.checks ?? []).map(
          (check) =>
            `${checkLabel(check)}${check.argument && `: ${check.argument}`}${check.observe ? ' (observe)' : ''}`,
        )}
      />
    ),
  },
]
