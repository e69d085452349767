import { useId, type ComponentProps, type ReactNode } from 'react'
import { useDraft } from './hooks'

interface Labelled {
  label: string
  hint?: string
}

function Field({
  label,
  hint,
  children,
}: Labelled & { children: (ids: { id: string; 'aria-describedby'?: string }) => ReactNode }) {
  const id = useId()
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {children({ id, 'aria-describedby': hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

export function TextField({ label, hint, ...props }: Labelled & ComponentProps<'input'>) {
  return <Field {...{ label, hint }}>{(ids) => <input autoComplete="off" {...ids} {...props} />}</Field>
}

export function TextArea({ label, hint, ...props }: Labelled & ComponentProps<'textarea'>) {
  return <Field {...{ label, hint }}>{(ids) => <textarea rows={3} spellCheck={false} {...ids} {...props} />}</Field>
}

export function Select({
  label,
  hint,
  options,
  ...props
}: Labelled & ComponentProps<'select'> & { options: (string | [value: string, label: string])[] }) {
  return (
    <Field {...{ label, hint }}>
      {(ids) => (
        <select {...ids} {...props}>
          {options.map((option) => {
            const [value, text] = typeof option === 'string' ? [option, option] : option
            return (
              <option key={value} value={value}>
                {text}
              </option>
            )
          })}
        </select>
      )}
    </Field>
  )
}

export function Checkbox({ label, ...props }: { label: string } & ComponentProps<'input'>) {
  return (
    <label className="checkbox">
      <input type="checkbox" {...props} />
      {label}
    </label>
  )
}

/** A filter that applies on Enter or when it loses focus. */
export function FilterField({
  value,
  onApply,
  ...props
}: Labelled & { value: string; onApply: (value: string) => void; placeholder?: string; type?: string; step?: number }) {
  const [draft, setDraft] = useDraft(value)
  const apply = () => {
    if (draft.trim() !== value) onApply(draft.trim())
  }
  return (
    <TextField
      {...props}
      value={draft}
      onChange={(event) => setDraft(event.target.value)}
      onBlur={apply}
      onKeyDown={(event) => event.key === 'Enter' && apply()}
    />
  )
}
