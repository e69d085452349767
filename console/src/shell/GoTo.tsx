import { Search } from 'lucide-react'
import { useEffect, useState } from 'react'
import { useNavigate } from 'react-router'
import { rpc } from '../api/client'
import { POLL, useApi } from '../api/query'
import { paths } from '../paths'
import { Button } from '../ui/Button'
import { Combobox } from '../ui/Combobox'
import { useDebounced } from '../ui/hooks'
import { Modal } from '../ui/Modal'
import { NAVIGATION } from './navigation'

const RESULTS_MAX = 12

/** Jumps to a page, a family or an agent by name. */
export function GoTo() {
  const [open, setOpen] = useState(false)
  useEffect(() => {
    function onKeyDown(event: KeyboardEvent) {
      if (event.key !== 'k' || !(event.ctrlKey || event.metaKey)) return
      event.preventDefault()
      setOpen(true)
    }
    addEventListener('keydown', onKeyDown)
    return () => removeEventListener('keydown', onKeyDown)
  }, [])

  return (
    <>
      <Button aria-keyshortcuts="Control+K Meta+K" onClick={() => setOpen(true)}>
        <Search aria-hidden />
        Go to
        <kbd aria-hidden>Ctrl K</kbd>
      </Button>
      {open && <GoToDialog onClose={() => setOpen(false)} />}
    </>
  )
}

function GoToDialog({ onClose }: { onClose: () => void }) {
  const navigate = useNavigate()
  const [input, setInput] = useState('')
  const text = input.trim().toLowerCase()
  const settled = useDebounced(text, 250)
  const families = useApi(rpc.listFamilies, { pageSize: 1000 }, { poll: POLL.never })
  const overlays = useApi(rpc.listOverlays, {}, { poll: POLL.never })
  const agents = useApi(
    rpc.listAgents,
    { text: settled, pageSize: 6 },
    { poll: POLL.never, enabled: settled.length > 1 },
  )

  const named = [
    ...NAVIGATION.flatMap(({ pages }) => pages).map(({ label, to }) => ({ label, to, note: 'Page' })),
    ...(families.data?.families ?? []).map(({ name }) => ({ label: name, to: paths.family(name), note: 'Family' })),
    ...(overlays.data?.overlays ?? []).map(({ name }) => ({ label: name, to: paths.overlay(name), note: 'Overlay' })),
  ].filter(({ label }) => label.toLowerCase().includes(text))
  const found = (settled === text ? (agents.data?.agents ?? []) : []).map(({ name, uid }) => ({
    label: name,
    to: paths.agent(uid),
    note: 'Agent',
  }))
  const search = { label: `Search agents for "${input.trim()}"`, to: paths.agents({ text: input.trim() }), note: '' }
  const suggestions = [...[...named, ...found].slice(0, RESULTS_MAX), ...(text ? [search] : [])].map((entry) => ({
    ...entry,
    id: entry.to,
    choose() {
      onClose()
      void navigate(entry.to)
    },
  }))

  return (
    <Modal title="Go to" dismissable onClose={onClose}>
      <Combobox
        inline
        autoFocus
        aria-label="Page, family or agent"
        placeholder="Page, family or agent"
        value={input}
        onChange={setInput}
        onEnter={() => suggestions[0]?.choose()}
        suggestions={suggestions}
      />
    </Modal>
  )
}
