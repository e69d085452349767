import { useState } from 'react'
import { Link } from 'react-router'
import type { VariableRow, Variables } from '../../gen/muster/v1/change_types_pb'
import { plural } from '../../model/format'
import { term } from '../../model/selector'
import { paths } from '../../paths'
import type { Column } from '../../ui/DataTable'
import { LongTable } from '../../ui/LongTable'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'

export function VariablesCard({ variables: { by, rows, defaultRow } }: { variables: Variables }) {
  const [filter, setFilter] = useState('')
  const all = defaultRow ? [defaultRow, ...rows] : rows
  const names = [...new Set(all.flatMap(({ values }) => Object.keys(values)))].sort()
  const matches = ({ key, values }: VariableRow) =>
    [key, ...Object.values(values)].some((text) => text.toLowerCase().includes(filter.trim().toLowerCase()))
  const columns: Column<VariableRow>[] = [
    {
      header: by,
      cell: ({ key }) =>
        key ? (
          <Link to={paths.agents({ selector: term(by, key) })}>{key}</Link>
        ) : (
          <span className="muted">default</span>
        ),
    },
    ...names.map((name): Column<VariableRow> => ({
      header: name,
      layout: 'wrap',
      cell: ({ values }) => Object.hasOwn(values, name) && <code>{values[name]}</code>,
    })),
  ]
  return (
    <Card
      title="Variables"
      flush
      aside={
        <>
          {plural(rows.length, 'row')}
          {!defaultRow && '. Agents without a row are left out'}
          <input
            type="search"
            className="row-filter"
            aria-label="Filter the rows"
            placeholder="Filter"
            value={filter}
            onChange={(event) => setFilter(event.target.value)}
          />
        </>
      }
    >
      <LongTable
        label="Variables"
        rows={all.filter(matches)}
        rowId={({ key }) => `=${key}`}
        columns={columns}
        empty={<Empty title="No row matches" />}
      />
    </Card>
  )
}
