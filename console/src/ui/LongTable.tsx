import { useState, type ComponentProps } from 'react'
import { count } from '../model/format'
import { Button } from './Button'
import { DataTable } from './DataTable'

const ROWS_STEP = 25

/** A table for rows that the server returns all at once, which it shows a few at a time. */
export function LongTable<T>({
  rows,
  step = ROWS_STEP,
  ...props
}: ComponentProps<typeof DataTable<T>> & { step?: number }) {
  const [shown, setShown] = useState(step)
  return (
    <>
      <DataTable stack {...props} rows={rows.slice(0, shown)} />
      {rows.length > shown && (
        <div className="pager">
          <Button onClick={() => setShown(Math.max(shown * 2, ROWS_STEP))}>
            Show more ({count(rows.length - shown)} left)
          </Button>
        </div>
      )}
    </>
  )
}
