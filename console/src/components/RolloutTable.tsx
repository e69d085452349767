import type { ReactNode } from 'react'
import { Link } from 'react-router'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { count } from '../model/format'
import { buckets, done, isOpen, rolloutTitle } from '../model/rollout'
import { rolloutStatus } from '../model/status'
import { describeTeams } from '../model/tenant'
import { paths } from '../paths'
import { Badge } from '../ui/Badge'
import { DataTable, type Column } from '../ui/DataTable'
import { Meter } from '../ui/Meter'
import { Time } from '../ui/Time'

const COLUMNS: Column<Rollout>[] = [
  {
    header: 'Rollout',
    cell: (rollout) => (
      <>
        <Link to={paths.rollout(rollout.id)}>{rolloutTitle(rollout)}</Link>
        {rollout.tenants.length > 0 && <span className="muted"> for {describeTeams(rollout.tenants)}</span>}
      </>
    ),
  },
  { header: 'Status', cell: ({ rolloutState }) => <Badge {...rolloutStatus(rolloutState)} /> },
  {
    header: 'Progress',
    cell: (rollout) => (
      <div className="row nowrap">
        <Meter segments={buckets(rollout.total, isOpen(rollout))} />
        <span className="muted progress-count">
          {count(done(rollout.total))} / {count(rollout.total?.members ?? 0)}
        </span>
      </div>
    ),
  },
  { header: 'Plan', cell: ({ plan }) => plan },
  { header: 'By', cell: ({ actor }) => actor },
  { header: 'Created', cell: ({ createdMs }) => <Time ms={createdMs} /> },
  { header: 'ID', cell: ({ id }) => <code className="muted">{id}</code> },
]

export function RolloutTable({ rollouts, empty }: { rollouts: Rollout[]; empty: ReactNode }) {
  return <DataTable stack label="Rollouts" rows={rollouts} columns={COLUMNS} rowId={({ id }) => id} empty={empty} />
}
