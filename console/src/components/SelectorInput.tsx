import { useState, type ComponentProps } from 'react'
import { useAttributeKeysQuery } from '../api/attributeKeys'
import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { count, plural } from '../model/format'
import { completionAt, GROUP_COLUMNS, isSelectorKey, quote } from '../model/selector'
import { Combobox, type Suggestion } from '../ui/Combobox'
import { useDebounced } from '../ui/hooks'

const SUGGESTIONS_MAX = 10
const DEBOUNCE_MS = 200

interface Props extends Omit<ComponentProps<'input'>, 'onChange'> {
  value: string
  onChange: (selector: string) => void
  /** The user pressed Enter or finished a term by choosing its value. */
  onApply?: (selector: string) => void
}

/** Completes the keys and values that the fleet has. */
export function SelectorInput({ value, onChange, onApply, ...props }: Props) {
  const [focused, setFocused] = useState(false)
  const at = completionAt(value)
  const settled = completionAt(useDebounced(value, DEBOUNCE_MS))
  const by = settled?.kind === 'value' && !GROUP_COLUMNS.includes(settled.key) ? settled.key : ''
  const keys = useAttributeKeysQuery(focused)
  const values = useApi(
    rpc.groupAgents,
    { by, prefix: settled?.prefix, limit: SUGGESTIONS_MAX },
    { poll: POLL.never, freshMs: POLL.slow, enabled: focused && by !== '' },
  )

  const head = value.slice(0, at?.from)
  let suggestions: Suggestion[] = []
  if (at?.kind === 'key') {
    suggestions = (keys.data?.keys ?? [])
      .filter(({ key }) => isSelectorKey(key) && key.includes(at.prefix))
      .map(({ key, values: distinct }) => ({
        id: key,
        label: key,
        note: plural(distinct, 'value'),
        choose: () => onChange(head.endsWith('!') ? head + key : `${head}${key} = `),
      }))
  } else if (at?.key === by) {
    suggestions = (values.data?.groups ?? [])
      .filter((group) => group.value !== at.prefix && group.value.startsWith(at.prefix))
      .map((group) => ({
        id: group.value,
        label: group.value,
        note: count(group.agents),
        choose() {
          const selector = head + quote(group.value)
          onChange(selector)
          const insideList = head.lastIndexOf('(') > head.lastIndexOf(')')
          if (!insideList) onApply?.(selector)
        },
      }))
  }

  return (
    <Combobox
      placeholder="role = agent, env in (prod, staging)"
      {...props}
      className="mono"
      value={value}
      onChange={onChange}
      onEnter={() => onApply?.(value.trim())}
      onFocus={() => setFocused(true)}
      onBlur={() => setFocused(false)}
      suggestions={suggestions.slice(0, SUGGESTIONS_MAX)}
    />
  )
}
