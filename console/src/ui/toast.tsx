import { X } from 'lucide-react'
import { useSyncExternalStore } from 'react'
import type { Tone } from '../model/status'
import { Button } from './Button'
import { ToneIcon } from './Notice'

const VISIBLE_MS = 6000
const TOASTS_MAX = 3

let toasts: { id: number; tone: Tone; message: string }[] = []
let nextId = 0
const listeners = new Set<() => void>()

function publish(next: typeof toasts) {
  toasts = next
  listeners.forEach((listener) => listener())
}

function subscribe(listener: () => void) {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

const dismiss = (id: number) => publish(toasts.filter((entry) => entry.id !== id))

/** A success disappears by itself. Anything else stays until it is dismissed. */
export function toast(message: string, tone: Tone = 'ok') {
  const id = nextId++
  publish([...toasts, { id, tone, message }].slice(-TOASTS_MAX))
  if (tone === 'ok') setTimeout(() => dismiss(id), VISIBLE_MS)
}

export function Toasts() {
  return (
    <div className="toasts" role="log" aria-label="Notifications">
      {useSyncExternalStore(subscribe, () => toasts).map(({ id, tone, message }) => (
        <div className="toast" key={id}>
          <ToneIcon tone={tone} />
          <span className="grow prewrap">{message}</span>
          <Button variant="quiet" aria-label="Dismiss" onClick={() => dismiss(id)}>
            <X aria-hidden />
          </Button>
        </div>
      ))}
    </div>
  )
}
