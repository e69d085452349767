import { useState } from 'react'
import { csvLine } from '../../model/csv'
import { plural } from '../../model/format'
import { decodeSheet, parseSheet, sheetProblem, toSheet, toValues, type Sheet } from '../../model/values'
import { Action } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { download } from '../../ui/download'
import { TextArea, TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'

const ROWS_SHOWN = 100

type Values = ReturnType<typeof toValues>

export function VariablesTable({
  by,
  initial,
  required,
  onChange,
}: {
  by: string
  initial: Values
  /** Variables that a config uses and some rows lack. */
  required: string[]
  onChange: (values: Values) => void
}) {
  const [sheet, setSheet] = useState(() => toSheet(initial))
  const [shown, setShown] = useState(ROWS_SHOWN)
  const { names, rows } = sheet
  const problem = sheetProblem(sheet)
  function change(next: Sheet) {
    setSheet(next)
    if (!sheetProblem(next)) onChange(toValues(next))
  }
  const setRows = (next: Sheet['rows']) => change({ names, rows: next })
  const isMissing = (cell: string | undefined, column: number) =>
    cell === undefined && required.includes(names[column] ?? '')
  const lines = () => [[by, ...names], ...rows.map(({ key, cells }) => [key, ...cells.map((it) => it ?? '')])]
  return (
    <div className="card-body stack">
      <div className="row">
        <Button onClick={() => setRows([{ key: '', cells: names.map(() => undefined) }, ...rows])}>Add a row</Button>
        <Import by={by} known={names} onImport={change} />
        <Button onClick={() => download('values.csv', 'text/csv', lines().map(csvLine))}>Download CSV</Button>
        <span className="muted">{plural(rows.length, 'row')}</span>
      </div>
      {problem && <Notice tone="bad">{`${problem} Until that is fixed, edits here do not reach the manifest.`}</Notice>}
      <div className="table-scroll">
        <table className="values" aria-label="Values">
          <thead>
            <tr>
              {[by, ...names].map((name, index) => (
                <th key={index}>{name}</th>
              ))}
              <th>
                <span className="sr-only">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, shown).map(({ key, cells }, at) => (
              <tr key={at}>
                <td>
                  <input
                    aria-label={`Key of row ${at + 1}`}
                    value={key}
                    onChange={({ target }) => setRows(rows.with(at, { key: target.value, cells }))}
                  />
                </td>
                {cells.map((cell, column) => (
                  <td key={column}>
                    <input
                      aria-label={`${names[column] ?? ''} of ${key}`}
                      aria-invalid={isMissing(cell, column)}
                      placeholder={isMissing(cell, column) ? 'needs a value' : cell === undefined ? 'not set' : ''}
                      value={cell ?? ''}
                      onChange={({ target }) =>
                        setRows(rows.with(at, { key, cells: cells.with(column, target.value || undefined) }))
                      }
                    />
                  </td>
                ))}
                <td>
                  <Button variant="quiet" aria-label={`Remove ${key}`} onClick={() => setRows(rows.toSpliced(at, 1))}>
                    Remove
                  </Button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length > shown && <Button onClick={() => setShown(shown + ROWS_SHOWN)}>Show more</Button>}
    </div>
  )
}

function Import({ by, known, onImport }: { by: string; known: string[]; onImport: (sheet: Sheet) => void }) {
  return (
    <Action
      label="Import CSV"
      title="Replace the rows"
      description={`The first line has the headers: ${by} for the keys, and one for each variable.`}
      run={async ({ value, file }) => {
        const chosen = file('file')
        const text = chosen?.size ? decodeSheet(new Uint8Array(await chosen.arrayBuffer())) : value('text')
        const sheet = parseSheet(text, by, known)
        onImport(sheet)
        return `Read ${plural(sheet.rows.length, 'row')}.`
      }}
    >
      <TextArea label="Paste CSV, or cells from a spreadsheet" name="text" rows={8} autoFocus />
      <TextField label="Or choose a file" name="file" type="file" accept=".csv,.tsv,.txt" />
    </Action>
  )
}
