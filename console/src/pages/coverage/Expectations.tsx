import { Link } from 'react-router'
import { call, rpc } from '../../api/client'
import type { CoverageGroup, Expectation } from '../../gen/muster/v1/coverage_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { expectedLabel } from '../../model/coverage'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Card } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { CoverageMeter } from './Environments'

export function Expectations({ expectations, groups }: { expectations: Expectation[]; groups: CoverageGroup[] }) {
  const url = useUrlState()
  const columns: Column<Expectation>[] = [
    { header: 'Expectation', cell: ({ name }) => <strong>{name}</strong> },
    { header: 'Expects', cell: expectedLabel },
    {
      header: 'Selector',
      cell: ({ selector }) =>
        selector ? (
          <Link to={paths.agents({ selector })} title={selector}>
            <code>{selector}</code>
          </Link>
        ) : (
          <span className="muted">any agent</span>
        ),
    },
    {
      header: 'Covered',
      cell: ({ name }) => <CoverageMeter counts={groups.find((group) => group.name === name)?.counts} />,
    },
    {
      header: 'Updated',
      cell: ({ updatedMs, updatedBy }) => (
        <>
          <Time ms={updatedMs} /> by {updatedBy}
        </>
      ),
    },
    {
      header: 'Actions',
      layout: 'actions',
      cell: ({ name }) => (
        <Action
          label="Remove"
          variant="danger"
          title={`Remove the expectation ${name}`}
          description="Its gaps are no longer reported. No agent is affected."
          permission={Permission.EDIT}
          run={async ({ idempotencyKey }) => {
            await call(rpc.deleteExpectation, { name, idempotencyKey })
            if (url.get('expectation') === name) url.set({ expectation: '' })
            return `Removed the expectation ${name}.`
          }}
        />
      ),
    },
  ]
  return (
    <Card title="Expectations" flush>
      <DataTable stack label="Expectations" rows={expectations} columns={columns} rowId={({ name }) => name} />
    </Card>
  )
}
