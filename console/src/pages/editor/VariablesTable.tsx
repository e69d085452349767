import { useState } from 'react'
import { csvLine } from '../../model/csv'
import { plural } from '../../model/format'
import { decodeSheet, parseSheet, sheetProblem, toSheet, toValues, withColumns, type Sheet } from '../../model/values'
import { Action } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { download } from '../../ui/download'
import { TextArea, TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'

const ROWS_SHOWN = 100
const USE_HINT = 'A config uses it as ${var:NAME}.'

type Values = ReturnType<typeof toValues>

export function VariablesTable({
  by,
  initial,
  initialDefaults,
  required,
  onChange,
  onDefaults,
}: {
  by: string
  initial: Values
  /** The default row. Unset: it is not shown. */
  initialDefaults?: Map<string, string>
  /** Variables that a config uses and some rows lack. */
  required: string[]
  onChange: (values: Values) => void
  onDefaults: (row: Map<string, string>) => void
}) {
  const [sheet, setSheet] = useState(() => withColumns(toSheet(initial), initialDefaults?.keys()))
  const [defaults, setDefaults] = useState(initialDefaults)
  const [shown, setShown] = useState(ROWS_SHOWN)
  const { names, rows } = sheet
  const problem = sheetProblem(sheet)
  function change(next: Sheet) {
    setSheet(next)
    if (!sheetProblem(next)) onChange(toValues(next))
  }
  function setDefault(name: string, value: string) {
    const next = new Map(defaults).set(name, value)
    if (value === '') next.delete(name)
    setDefaults(next)
    onDefaults(next)
  }
  const setRows = (next: Sheet['rows']) => change({ names, rows: next })
  const isMissing = (cell: string | undefined, column: number) =>
    cell === undefined && required.includes(names[column] ?? '')
  const lines = () => [[by, ...names], ...rows.map(({ key, cells }) => [key, ...cells.map((it) => it ?? '')])]
  return (
    <div className="card-body stack">
      <div className="row">
        <Button onClick={() => setRows([{ key: '', cells: names.map(() => undefined) }, ...rows])}>Add a row</Button>
        <Action
          label="Add a variable"
          title="Add a variable"
          run={({ value }) => {
            setSheet(withColumns(sheet, [value('name')]))
            return Promise.resolve(undefined)
          }}
        >
          <TextField label="Variable name" name="name" hint={USE_HINT} required autoFocus />
        </Action>
        <Import by={by} known={names} onImport={(next) => change(withColumns(next, defaults?.keys()))} />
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
            {defaults && (
              <tr>
                <td>
                  Any other key (<code>default</code>)
                </td>
                {names.map((name) => (
                  <td key={name}>
                    <input
                      aria-label={`${name} of the default row`}
                      aria-invalid={defaults.size > 0 && !defaults.has(name) && required.includes(name)}
                      placeholder={defaults.has(name) ? '' : 'not set'}
                      value={defaults.get(name) ?? ''}
                      onChange={({ target }) => setDefault(name, target.value)}
                    />
                  </td>
                ))}
                <td />
              </tr>
            )}
          </tbody>
        </table>
      </div>
      {rows.length > shown && <Button onClick={() => setShown(shown + ROWS_SHOWN)}>Show more</Button>}
    </div>
  )
}

/** Starts a family's variables with one variable and one row. */
export function AddVariables({ onAdd }: { onAdd: (variables: object) => void }) {
  return (
    <Action
      label="Add variables"
      title="Add variables"
      description="Variables let one role serve many sites. Each site has a row of values."
      run={({ value }) => {
        onAdd({ by: value('by'), values: { [value('key')]: { [value('name')]: value('value') } } })
        return Promise.resolve(undefined)
      }}
    >
      <TextField label="Attribute that chooses the row" name="by" placeholder="k8s.cluster.name" required autoFocus />
      <TextField label="Key of the first row" name="key" placeholder="prod-eu" required />
      <TextField label="Variable name" name="name" hint={USE_HINT} placeholder="endpoint" required />
      <TextField label="Value in that row" name="value" required />
    </Action>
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
