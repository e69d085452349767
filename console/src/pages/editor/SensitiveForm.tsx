import { useState } from 'react'
import { field, list } from '../../model/yaml'
import { Button } from '../../ui/Button'
import { Checkbox, Select, TextField } from '../../ui/fields'

const BUILT_IN = { email: 'Email addresses', card: 'Payment card numbers', token: 'Access tokens and keys' }

type Settings = Record<string, unknown>

const asText = (value: unknown) => (typeof value === 'string' ? value : '')

/** Settings that have no field here are kept. */
export function SensitiveForm({ initial, onChange }: { initial: Settings; onChange: (settings: Settings) => void }) {
  const [settings, setSettings] = useState(initial)
  const patterns = list(settings.patterns)
  function change(changes: Settings) {
    setSettings({ ...settings, ...changes })
    onChange({ ...settings, ...changes })
  }
  const setPatterns = (next: unknown[]) => change({ patterns: next })
  return (
    <div className="card-body stack">
      <Select
        label="Action"
        options={[
          ['count', 'Count the matches, and change no data'],
          ['mask', 'Mask the matches, and count what still leaves'],
        ]}
        value={asText(settings.action)}
        onChange={(event) => change({ action: event.target.value })}
      />
      {Object.entries(BUILT_IN).map(([name, label]) => (
        <Checkbox
          key={name}
          label={label}
          checked={patterns.includes(name)}
          onChange={({ target }) =>
            setPatterns(target.checked ? [...patterns, name] : patterns.filter((it) => it !== name))
          }
        />
      ))}
      {patterns.map(
        (pattern, index) =>
          typeof pattern === 'object' && (
            <OwnPattern
              key={index}
              pattern={pattern ?? {}}
              onChange={(next) => setPatterns(next ? patterns.with(index, next) : patterns.toSpliced(index, 1))}
            />
          ),
      )}
      <div>
        <Button onClick={() => setPatterns([...patterns, { name: '', regex: '', examples: [''] }])}>
          Add a pattern
        </Button>
      </div>
    </div>
  )
}

function OwnPattern({ pattern, onChange }: { pattern: object; onChange: (pattern?: object) => void }) {
  const [example, ...others] = list(field(pattern, 'examples'))
  const input = (label: string, key: string) => (
    <TextField
      label={label}
      value={asText(field(pattern, key))}
      onChange={({ target }) => onChange({ ...pattern, [key]: target.value })}
    />
  )
  return (
    <div className="filters">
      {input('Pattern name', 'name')}
      {input('Regular expression', 'regex')}
      <TextField
        label="Example for the leak test"
        value={asText(example)}
        onChange={({ target }) => onChange({ ...pattern, examples: [target.value, ...others] })}
      />
      <Button variant="quiet" onClick={() => onChange()}>
        Remove
      </Button>
    </div>
  )
}
