import { useCallback, useEffect, useState } from 'react'
import { useLocation, useNavigate } from 'react-router'

export function useDebounced<T>(value: T, delayMs: number): T {
  const [settled, setSettled] = useState(value)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), delayMs)
    return () => clearTimeout(timer)
  }, [value, delayMs])
  return settled
}

export function useNow(intervalMs: number): number {
  const [now, setNow] = useState(Date.now)
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), intervalMs)
    return () => clearInterval(timer)
  }, [intervalMs])
  return now
}

/** A ref callback, and the width in pixels of the element that it is given to. */
export function useWidth() {
  const [width, setWidth] = useState(0)
  const measure = useCallback((element: HTMLElement | null) => {
    if (!element) return
    const observer = new ResizeObserver(() => setWidth(element.clientWidth))
    observer.observe(element)
    return () => observer.disconnect()
  }, [])
  return [measure, width] as const
}

/** Text being typed, which restarts from `value` when that changes, as it does on Back. */
export function useDraft(value: string) {
  const [state, setState] = useState({ value, draft: value })
  if (state.value !== value) setState({ value, draft: value })
  return [state.draft, (draft: string) => setState({ value, draft })] as const
}

type Changes = Record<string, string | undefined>

/** A change returns to the first page, because a page token is valid only for the query that produced it. */
function changed(search: string, changes: Changes): string {
  const params = new URLSearchParams(search)
  params.delete('page')
  for (const [key, value] of Object.entries(changes)) {
    if (value) params.set(key, value)
    else params.delete(key)
  }
  return `?${params.toString()}`
}

/** View state in the query string. An empty value removes its parameter. */
export function useUrlState() {
  const { search } = useLocation()
  const navigate = useNavigate()
  const params = new URLSearchParams(search)
  return {
    get: (key: string) => params.get(key) ?? '',
    getAll: (key: string) => params.getAll(key),
    href: (changes: Changes) => changed(search, changes),
    // Reads the address bar, which is ahead of `search` when two changes come in quick succession.
    set: (changes: Changes) => void navigate(changed(location.search, changes), { preventScrollReset: true }),
  }
}
