import { useId } from 'react'
import { useDraft, useUrlState } from '../ui/hooks'
import { SelectorInput } from './SelectorInput'

/** Edits the URL parameter `selector`. It applies on Enter, or when the field is emptied. */
export function SelectorFilter() {
  const id = useId()
  const url = useUrlState()
  const [draft, setDraft] = useDraft(url.get('selector'))
  return (
    <div className="field span-2">
      <label htmlFor={id}>Selector</label>
      <SelectorInput
        id={id}
        value={draft}
        onChange={(selector) => {
          setDraft(selector)
          if (selector === '' && url.get('selector')) url.set({ selector })
        }}
        onApply={(selector) => url.set({ selector })}
      />
    </div>
  )
}
