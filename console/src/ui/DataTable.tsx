import { getCoreRowModel, useReactTable, type ColumnDef, type RowSelectionState } from '@tanstack/react-table'
import { ArrowDown, ArrowUp } from 'lucide-react'
import type { ReactNode } from 'react'
import { onTableKeyDown } from './rowKeys'
import { Term } from './Term'

export interface Column<T> {
  header: string
  cell: (row: T) => ReactNode
  /** The key that the server sorts this column by. */
  sortKey?: string
  /** The first click sorts in descending order. */
  largestFirst?: boolean
  /** `fill` takes the width that the other columns leave, and truncates. */
  layout?: 'number' | 'wrap' | 'fill' | 'actions'
}

interface Props<T> {
  label: string
  rows: T[]
  columns: Column<T>[]
  rowId: (row: T, index: number) => string
  empty?: ReactNode
  /** On a phone, shows each row as a list of its fields instead of scrolling sideways. */
  stack?: boolean
  /** A sort key, with `-` before it for descending order. */
  sort?: { value: string; onChange: (sort: string) => void }
  selection?: { ids: string[]; onChange: (ids: string[]) => void; rowName: (row: T) => string }
}

/** One page of rows. The server sorts and pages. */
export function DataTable<T>({ label, rows, columns, rowId, empty, stack, sort, selection }: Props<T>) {
  const rowSelection: RowSelectionState = Object.fromEntries((selection?.ids ?? []).map((id) => [id, true]))
  const table = useReactTable({
    data: rows,
    columns: columns.map((_, index): ColumnDef<T> => ({ id: String(index) })),
    getRowId: rowId,
    getCoreRowModel: getCoreRowModel(),
    manualPagination: true,
    state: { rowSelection },
    onRowSelectionChange: (update) =>
      selection?.onChange(Object.keys(typeof update === 'function' ? update(rowSelection) : update)),
  })

  if (rows.length === 0 && empty) return empty
  return (
    <div className="table-scroll" tabIndex={0} role="group" aria-label={`${label} table`} onKeyDown={onTableKeyDown}>
      <table aria-label={label} className={stack ? 'stacked' : undefined}>
        <thead>
          <tr>
            {selection && (
              <th data-layout="select">
                <input
                  type="checkbox"
                  aria-label="Select this page"
                  checked={table.getIsAllRowsSelected()}
                  onChange={table.getToggleAllRowsSelectedHandler()}
                />
              </th>
            )}
            {columns.map((column, index) => (
              <Header key={index} column={column} sort={sort} />
            ))}
          </tr>
        </thead>
        <tbody>
          {table.getRowModel().rows.map((row) => (
            <tr key={row.id} tabIndex={-1} data-selected={row.getIsSelected() || undefined}>
              {selection && (
                <td data-layout="select">
                  <input
                    type="checkbox"
                    aria-label={`Select ${selection.rowName(row.original)}`}
                    checked={row.getIsSelected()}
                    onChange={row.getToggleSelectedHandler()}
                  />
                </td>
              )}
              {columns.map((column, index) => (
                <td key={index} data-layout={column.layout} data-header={column.header}>
                  {column.cell(row.original)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

function Header<T>({
  column: { header, sortKey, largestFirst, layout },
  sort,
}: {
  column: Column<T>
  sort: Props<T>['sort']
}) {
  if (!sort || !sortKey) {
    return (
      <th data-layout={layout}>
        {layout === 'actions' ? <span className="sr-only">{header}</span> : <Term name={header} />}
      </th>
    )
  }
  const order = sort.value === sortKey ? 'ascending' : sort.value === `-${sortKey}` ? 'descending' : undefined
  const descend = order ? order === 'ascending' : largestFirst
  return (
    <th data-layout={layout} aria-sort={order}>
      <button type="button" onClick={() => sort.onChange(descend ? `-${sortKey}` : sortKey)}>
        {header}
        {order === 'ascending' && <ArrowUp aria-hidden />}
        {order === 'descending' && <ArrowDown aria-hidden />}
      </button>
    </th>
  )
}
