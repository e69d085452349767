import type { ReactNode } from 'react'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { count, revision } from '../model/format'
import { buckets, done } from '../model/rollout'
import { rolloutStatus } from '../model/status'
import { Badge } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { Meter } from '../ui/Meter'
import { Time } from '../ui/Time'
import { FamilyLink, RolloutLink } from './links'

const COLUMNS: Column<Rollout>[] = [
  { header: 'Rollout', cell: ({ id }) => <RolloutLink id={id} /> },
  { header: 'Family', cell: ({ family }) => <FamilyLink name={family} /> },
  { header: 'Change', cell: ({ from, to }) => `${revision(from)} → ${revision(to)}` },
  { header: 'Status', cell: ({ rolloutState }) => <Badge {...rolloutStatus(rolloutState)} /> },
  {
    header: 'Progress',
    cell: ({ total }) => (
      <div className="row nowrap">
        <Meter segments={buckets(total)} />
        <span className="muted progress-count">
          {count(done(total))} / {count(total?.members ?? 0)}
        </span>
      </div>
    ),
  },
  { header: 'Plan', cell: ({ plan }) => plan },
  { header: 'By', cell: ({ actor }) => actor },
  { header: 'Created', cell: ({ createdMs }) => <Time ms={createdMs} /> },
]

export function RolloutTable({ rollouts, empty }: { rollouts: Rollout[]; empty: ReactNode }) {
  return <DataTable label="Rollouts" rows={rollouts} columns={COLUMNS} rowId={({ id }) => id} empty={empty} />
}
