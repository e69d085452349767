import type { UseQueryResult } from '@tanstack/react-query'
import { Link } from 'react-router'
import { GapKind, type CoverageGap, type CoverageReport } from '../../gen/muster/v1/coverage_pb'
import { gapCount, GAPS } from '../../model/coverage'
import { plural } from '../../model/format'
import { gapStatus } from '../../model/status'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { DataTable, type Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { Pager } from '../../ui/Pager'
import { Time } from '../../ui/Time'

const COLUMNS: Column<CoverageGap>[] = [
  {
    header: 'Host',
    cell: ({ name, uid, agents }) =>
      uid ? (
        <Link to={paths.agent(uid)} title={name}>
          {name}
        </Link>
      ) : (
        <span title={name}>{name || `${plural(agents, 'agent')} short`}</span>
      ),
  },
  { header: 'Gap', cell: ({ kind }) => <Badge {...gapStatus(kind)} /> },
  { header: 'Environment', cell: ({ environment }) => environment },
  { header: 'Expectation', cell: ({ expectation }) => expectation },
  {
    header: 'Detail',
    layout: 'wrap',
    cell: ({ detail, sinceMs }) => (
      <>
        <Message text={detail} />
        {sinceMs > 0n && (
          <span className="muted">
            {' '}
            (<Time ms={sinceMs} />)
          </span>
        )}
      </>
    ),
  },
  {
    header: 'Next step',
    layout: 'actions',
    cell: ({ kind }) => kind === GapKind.MISSING && <Link to="/connect">Connect a collector</Link>,
  },
]

/** `whole` is the report without filters, which supplies their choices. */
export function Gaps({ query, whole }: { query: UseQueryResult<CoverageReport>; whole: CoverageReport }) {
  const url = useUrlState()
  const filter = (label: string, param: string, values: string[]) => (
    <Select
      label={label}
      options={[['', 'All'], ...new Set([...values, url.get(param)].filter(Boolean))]}
      value={url.get(param)}
      onChange={(event) => url.set({ [param]: event.target.value })}
    />
  )
  return (
    <Card
      title="Gaps"
      flush
      aside={
        <div className="inline-fields">
          {filter(
            'Kind',
            'kind',
            GAPS.map(({ id }) => id),
          )}
          {filter(
            'Environment',
            'environment',
            whole.environments.map(({ name }) => name),
          )}
          {filter(
            'Expectation',
            'expectation',
            whole.expectations.map(({ name }) => name),
          )}
        </div>
      }
    >
      <Loaded query={query}>
        {({ gaps, nextPageToken }) => (
          <>
            <DataTable
              stack
              label="Gaps"
              rows={gaps}
              columns={COLUMNS}
              rowId={(_, index) => String(index)}
              empty={
                gapCount(whole.total) > 0n ? (
                  <Empty title="No gaps match">Change the filters.</Empty>
                ) : (
                  <Empty title="No gaps">Every expected collector reports.</Empty>
                )
              }
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
