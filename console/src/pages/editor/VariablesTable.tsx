import { X } from 'lucide-react'
import { useState } from 'react'
import { call, rpc } from '../../api/client'
import { valuesLine } from '../../model/csv'
import { plural } from '../../model/format'
import { sheetProblem, toSheet, toValues, withColumns, type Sheet } from '../../model/values'
import { Action } from '../../ui/Action'
import { Button } from '../../ui/Button'
import { download } from '../../ui/download'
import { TextArea, TextField } from '../../ui/fields'
import { Notice } from '../../ui/Notice'

const ROWS_SHOWN = 100
const USE_HINT = 'A config uses it as ${var:NAME}.'

type Values = ReturnType<typeof toValues>

export function VariablesTable({
  manifest,
  by,
  initial,
  initialDefaults,
  required,
  onChange,
  onDefaults,
}: {
  /** Its configs tell the server which columns of a file are variables. */
  manifest: string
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
  const [isKeyGuessed, setKeyGuessed] = useState(false)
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
  function removeColumn(name: string, column: number) {
    change({
      names: names.filter((it) => it !== name),
      rows: rows.map(({ key, cells }) => ({ key, cells: cells.toSpliced(column, 1) })),
    })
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
        <Import
          by={by}
          yaml={manifest}
          onImport={(next, guessed) => {
            change(withColumns(next, defaults?.keys()))
            setKeyGuessed(guessed)
          }}
        />
        <Button onClick={() => download('values.csv', 'text/csv', lines().map(valuesLine))}>Download CSV</Button>
        <span className="muted">{plural(rows.length, 'row')}</span>
      </div>
      {isKeyGuessed && (
        <Notice tone="warn">
          {`No column is named like ${by}, so the keys are from the first. If that is wrong, import again and name the key column.`}
        </Notice>
      )}
      {problem && <Notice tone="bad">{`${problem} Until that is fixed, edits here do not reach the manifest.`}</Notice>}
      <div className="table-scroll">
        <table className="values" aria-label="Values">
          <thead>
            <tr>
              <th>{by}</th>
              {names.map((name, column) => (
                <th key={name}>
                  {name}{' '}
                  <Button
                    variant="quiet"
                    disabledReason={defaults?.has(name) ? 'Empty it in the default row first.' : undefined}
                    aria-label={`Delete the variable ${name}`}
                    onClick={() => removeColumn(name, column)}
                  >
                    <X aria-hidden />
                  </Button>
                </th>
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

function Import({
  by,
  yaml,
  onImport,
}: {
  by: string
  yaml: string
  onImport: (sheet: Sheet, isKeyGuessed: boolean) => void
}) {
  // The form's own value is trimmed, which would drop empty cells at either end.
  const [text, setText] = useState('')
  return (
    <Action
      label="Import CSV"
      title="Replace the rows"
      description={`The first line has the headers: ${by} for the keys, and one for each variable.`}
      run={async ({ value, file }) => {
        const chosen = file('file')
        const content = chosen?.name ? new Uint8Array(await chosen.arrayBuffer()) : new TextEncoder().encode(text)
        const { rows, keyColumn, keyColumnGuessed } = await call(rpc.parseValues, {
          yaml,
          content,
          keyColumn: value('key'),
        })
        const sheet = toSheet(new Map(rows.map(({ key, values }) => [key, new Map(Object.entries(values))])))
        onImport(sheet, keyColumnGuessed)
        return `Read ${plural(rows.length, 'row')}, with keys from the column "${keyColumn}".`
      }}
    >
      <TextArea
        label="Paste CSV, or cells from a spreadsheet"
        value={text}
        onChange={({ target }) => setText(target.value)}
        rows={8}
        autoFocus
      />
      <TextField label="Or choose a file" name="file" type="file" accept=".csv,.tsv,.txt" />
      <TextField
        label="Key column"
        name="key"
        hint={`Optional. By default the column that is named like ${by}, or the first.`}
      />
    </Action>
  )
}
