import { useId, useState, type ComponentProps, type KeyboardEvent } from 'react'

export interface Suggestion {
  id: string
  label: string
  note: string
  choose: () => void
}

interface Props extends Omit<ComponentProps<'input'>, 'onChange'> {
  suggestions: Suggestion[]
  onChange: (text: string) => void
  /** Enter was pressed with no suggestion highlighted. */
  onEnter: () => void
  /** Show the suggestions in the page's flow at all times, instead of in a popup. */
  inline?: boolean
}

/**
 * A text input with suggestions. React Aria's ComboBox replaces the whole text with the chosen item, but a selector is
 * completed one term at a time.
 */
export function Combobox({ suggestions, onChange, onEnter, inline, onFocus, onBlur, ...props }: Props) {
  const id = useId()
  const [open, setOpen] = useState(false)
  const [activeId, setActiveId] = useState<string>()
  const shown = open || inline ? suggestions : []
  const active = shown.findIndex((suggestion) => suggestion.id === activeId)

  function choose(suggestion: Suggestion) {
    setActiveId(undefined)
    suggestion.choose()
  }

  function onKeyDown(event: KeyboardEvent) {
    if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      event.preventDefault()
      setOpen(true)
      setActiveId(
        suggestions.at(event.key === 'ArrowDown' ? (active + 1) % suggestions.length : Math.max(active, 0) - 1)?.id,
      )
    } else if (event.key === 'Enter') {
      event.preventDefault()
      if (shown[active]) return choose(shown[active])
      setOpen(false)
      onEnter()
    } else if (event.key === 'Escape') {
      setOpen(false)
    }
  }

  return (
    <div className="combobox" data-inline={inline}>
      <input
        {...props}
        role="combobox"
        autoComplete="off"
        spellCheck={false}
        aria-autocomplete="list"
        aria-expanded={shown.length > 0}
        aria-controls={id}
        aria-activedescendant={active < 0 ? undefined : `${id}-${active}`}
        onKeyDown={onKeyDown}
        onChange={(event) => {
          setOpen(true)
          setActiveId(undefined)
          onChange(event.target.value)
        }}
        onFocus={(event) => {
          setOpen(true)
          onFocus?.(event)
        }}
        onBlur={(event) => {
          setOpen(false)
          onBlur?.(event)
        }}
      />
      {/* Preventing the default of mousedown keeps the focus in the input. */}
      <ul
        id={id}
        role="listbox"
        aria-label="Suggestions"
        hidden={shown.length === 0}
        onMouseDown={(event) => event.preventDefault()}
      >
        {shown.map((suggestion, index) => (
          <li
            key={suggestion.id}
            id={`${id}-${index}`}
            role="option"
            aria-selected={index === active}
            onClick={() => choose(suggestion)}
          >
            <span className="truncate">{suggestion.label}</span>
            <small>{suggestion.note}</small>
          </li>
        ))}
      </ul>
    </div>
  )
}
