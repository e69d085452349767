import { Link } from 'react-router'
import type { CoverageGroup } from '../../gen/muster/v1/coverage_pb'
import { coverageSegments, GAPS } from '../../model/coverage'
import { capitalize, count, percent } from '../../model/format'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Meter } from '../../ui/Meter'
import { Card } from '../../ui/Page'

export function CoverageMeter({ counts }: Pick<CoverageGroup, 'counts'>) {
  if (!counts) return null
  return (
    <span className="row nowrap">
      <Meter segments={coverageSegments(counts)} />
      <span className="progress-count">{percent(counts.covered, counts.expected)}</span>
    </span>
  )
}

export function Environments({ environments }: { environments: CoverageGroup[] }) {
  const url = useUrlState()
  const columns: Column<CoverageGroup>[] = [
    {
      header: 'Environment',
      cell: ({ name }) => (name ? <strong>{name}</strong> : <span className="muted">none</span>),
    },
    { header: 'Covered', cell: ({ counts }) => <CoverageMeter counts={counts} /> },
    { header: 'Expected', layout: 'number', cell: ({ counts }) => count(counts?.expected ?? 0n) },
    ...GAPS.map(({ id }): Column<CoverageGroup> => ({
      header: capitalize(id),
      layout: 'number',
      cell({ name, counts }) {
        if (!counts?.[id]) return <span className="muted">0</span>
        // The API has no filter for hosts without an environment.
        if (!name) return count(counts[id])
        return (
          <Link to={url.href({ environment: name, kind: id, expectation: '' })} preventScrollReset>
            {count(counts[id])}
          </Link>
        )
      },
    })),
  ]
  return (
    <Card title="By environment" flush>
      <DataTable label="Environments" rows={environments} columns={columns} rowId={({ name }) => `/${name}`} />
    </Card>
  )
}
