import { useState, type ComponentProps } from 'react'
import { count } from '../model/format'
import { Button } from './Button'
import { DataTable } from './DataTable'

const ROWS_STEP = 25

/** A table for rows that the server returns all at once, which it shows a few at a time. */
export function LongTable<T>({ rows, ...props }: ComponentProps<typeof DataTable<T>>) {
  const [shown, setShown] = useState(ROWS_STEP)
  return (
    <>
      <DataTable stack {...props} rows={rows.slice(0, shown)} />
      {rows.length > shown && (
        <div className="pager">
          <Button onClick={() => setShown(shown * 2)}>Show more ({count(rows.length - shown)} left)</Button>
        </div>
      )}
    </>
  )
}
