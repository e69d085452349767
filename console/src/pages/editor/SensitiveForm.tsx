import { useState } from 'react'
import { field, list } from '../../model/yaml'
import { Button } from '../../ui/Button'
import { Checkbox, Select, TextArea, TextField } from '../../ui/fields'

const BUILT_IN = {
  email: 'Email addresses',
  card: 'Payment card numbers',
  token: 'Access tokens and keys',
  'us-ssn': 'US Social Security numbers',
  credentials: 'Passwords and private keys',
  iban: 'IBANs (native engine)',
  phone: 'Phone numbers (native engine)',
  ip: 'Public IP addresses (native engine)',
  'private-ip': 'Private IP addresses (native engine)',
}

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
      <Rules settings={settings} onChange={change} />
    </div>
  )
}

function Rules({ settings, onChange }: { settings: Settings; onChange: (changes: Settings) => void }) {
  const { allow, hash } = settings
  function changeIn(section: string, changes: Settings) {
    const next = { ...(settings[section] as Settings | undefined), ...changes }
    onChange({ [section]: Object.values(next).some(Boolean) ? next : undefined })
  }
  return (
    <>
      <Lines
        label="Keys to mask"
        hint="such as password or *secret*"
        initial={settings.keys}
        onChange={(keys) => onChange({ keys })}
      />
      <Lines
        label="Allowed keys"
        hint="such as k8s.pod.ip"
        initial={field(allow, 'keys')}
        onChange={(keys) => changeIn('allow', { keys })}
      />
      <Lines
        label="Allowed values"
        hint="each a regex that fits a whole match"
        initial={field(allow, 'values')}
        onChange={(values) => changeIn('allow', { values })}
      />
      <Lines
        label="Families with the native engine"
        hint="or * for all. If empty, each collector's build decides"
        initial={settings.native}
        onChange={(native) => onChange({ native })}
      />
      <Lines
        label="Patterns to hash (native engine)"
        hint="such as email"
        initial={field(hash, 'patterns')}
        onChange={(patterns) => changeIn('hash', { patterns })}
      />
      <TextField
        label="Hash key"
        hint="An environment variable of the collectors, such as ${env:PSEUDONYM_KEY}."
        value={asText(field(hash, 'key'))}
        onChange={({ target }) => changeIn('hash', { key: target.value || undefined })}
      />
    </>
  )
}

interface LinesProps {
  label: string
  hint: string
  initial: unknown
  /** Gets nothing for an empty list. */
  onChange: (lines?: string[]) => void
}

function Lines({ label, hint, initial, onChange }: LinesProps) {
  return (
    <TextArea
      label={label}
      hint={`One on each line, ${hint}.`}
      rows={2}
      defaultValue={list(initial).join('\n')}
      onChange={({ target }) => {
        const lines = target.value
          .split('\n')
          .map((line) => line.trim())
          .filter(Boolean)
        onChange(lines.length > 0 ? lines : undefined)
      }}
    />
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
