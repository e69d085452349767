import { Keyboard, Search } from 'lucide-react'
import { useEffect, useState } from 'react'
import { Button } from '../ui/Button'
import { Checkbox } from '../ui/fields'
import { Modal } from '../ui/Modal'
import { moveRow, toggleRow } from '../ui/rowKeys'
import { GoTo } from './GoTo'

/** Speech input can trigger single keys by accident, so they can be turned off. */
const SINGLE_KEYS = 'muster.singleKeys'
const usesSingleKeys = () => localStorage.getItem(SINGLE_KEYS) !== 'off'

const SHORTCUTS: [keys: string[], effect: string][] = [
  [['Ctrl K', '⌘ K'], 'Go to a page or an object, or run a command'],
  [['/'], "Focus the page's filter"],
  [['j', 'k'], 'Go to the next or previous row of a list'],
  [['↓', '↑', 'Home', 'End'], 'Move within a list'],
  [['Enter'], 'Open the row'],
  [['x'], 'Select the agent'],
  [['Esc'], 'Close a dialog, or leave a filter'],
  [['?'], 'Show these shortcuts'],
]

const TEXT_ENTRY = 'input:not([type=checkbox]), textarea, select, [contenteditable=true]'

/** The keys that work on every page, and the buttons for their two dialogs. */
export function Shortcuts() {
  const [dialog, setDialog] = useState<'palette' | 'help'>()
  useEffect(() => {
    const singleKeys = new Map<string, () => void>([
      ['?', () => setDialog('help')],
      ['j', () => moveRow(1)],
      ['k', () => moveRow(-1)],
      ['x', toggleRow],
      [
        '/',
        () => {
          const filter = document.querySelector<HTMLElement>('main [role=search] input')
          if (filter) filter.focus()
          else setDialog('palette')
        },
      ],
    ])
    function effectOf({ key, ctrlKey, metaKey, altKey, target }: KeyboardEvent) {
      if (ctrlKey || metaKey) return key === 'k' ? () => setDialog('palette') : undefined
      if (altKey || !(target instanceof HTMLElement) || target.closest('[role=dialog], [role=menu]')) return undefined
      if (key === 'Escape' && target.closest('[role=search]'))
        return () => document.getElementById('main')?.focus({ preventScroll: true })
      return usesSingleKeys() && !target.closest(TEXT_ENTRY) ? singleKeys.get(key) : undefined
    }
    function onKeyDown(event: KeyboardEvent) {
      const effect = effectOf(event)
      if (!effect) return
      event.preventDefault()
      effect()
    }
    addEventListener('keydown', onKeyDown)
    return () => removeEventListener('keydown', onKeyDown)
  }, [])
  const close = () => setDialog(undefined)

  return (
    <div className="row nowrap shortcuts">
      <Button aria-keyshortcuts="Control+K Meta+K" onClick={() => setDialog('palette')}>
        <Search aria-hidden />
        Go to
        <kbd aria-hidden>Ctrl K</kbd>
      </Button>
      <Button variant="quiet" aria-label="Keyboard shortcuts" aria-keyshortcuts="?" onClick={() => setDialog('help')}>
        <Keyboard aria-hidden />
      </Button>
      {dialog === 'palette' && <GoTo onClose={close} />}
      {dialog === 'help' && <Help onClose={close} />}
    </div>
  )
}

function Help({ onClose }: { onClose: () => void }) {
  return (
    <Modal title="Keyboard shortcuts" dismissable onClose={onClose}>
      <dl className="facts">
        {SHORTCUTS.map(([keys, effect]) => (
          <div key={effect}>
            <dt className="chips">
              {keys.map((key) => (
                <kbd key={key} className="pill">
                  {key}
                </kbd>
              ))}
            </dt>
            <dd>{effect}</dd>
          </div>
        ))}
      </dl>
      <div className="row between">
        <Checkbox
          label="Use single-letter keys, / and ?"
          defaultChecked={usesSingleKeys()}
          onChange={({ target }) => localStorage.setItem(SINGLE_KEYS, target.checked ? 'on' : 'off')}
        />
        <Button onClick={onClose}>Close</Button>
      </div>
    </Modal>
  )
}
