import type { ReactNode } from 'react'
import { useLocation, useNavigate } from 'react-router'
import { Button } from './Button'
import { useUrlState } from './hooks'

export const PAGE_SIZE = 50
const TRAIL_MAX = 100

/** Pages through the URL parameter `page`. Tokens only lead forward, so the history entry keeps the earlier ones. */
export function Pager({ next, children }: { next: string; children?: ReactNode }) {
  const url = useUrlState()
  const navigate = useNavigate()
  const state: unknown = useLocation().state
  const trail = Array.isArray(state) ? state.map(String) : []
  const page = url.get('page')
  const go = (token: string | undefined, earlier: string[]) =>
    void navigate(url.href({ page: token }), { state: earlier })

  if (!page && !next && !children) return null
  return (
    <div className="pager">
      <span className="muted grow">{children}</span>
      {(page || next) && (
        <>
          <Button
            disabledReason={page ? undefined : 'This is the first page.'}
            onClick={() => go(trail.at(-1), trail.slice(0, -1))}
          >
            {page && trail.length === 0 ? 'First' : 'Previous'}
          </Button>
          <Button
            disabledReason={next ? undefined : 'This is the last page.'}
            onClick={() => go(next, [...trail, page].slice(-TRAIL_MAX))}
          >
            Next
          </Button>
        </>
      )}
    </div>
  )
}
