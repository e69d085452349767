import { CircleAlert, CircleCheck, Info, TriangleAlert } from 'lucide-react'
import type { ReactNode } from 'react'
import type { Tone } from '../model/status'
import { Message } from './Message'

const ICONS = { ok: CircleCheck, info: Info, muted: Info, warn: TriangleAlert, bad: CircleAlert }

export function ToneIcon({ tone }: { tone: Tone }) {
  const Icon = ICONS[tone]
  return <Icon className="tone-icon" data-tone={tone} aria-hidden />
}

export function Notice({
  tone,
  title,
  action,
  children,
}: {
  tone: Tone
  title?: string
  action?: ReactNode
  children?: ReactNode
}) {
  return (
    <div className="notice" data-tone={tone} role={tone === 'bad' ? 'alert' : 'status'}>
      <ToneIcon tone={tone} />
      <div className="grow">
        {title && <strong>{title}</strong>}
        {children && (
          <div className="prewrap">{typeof children === 'string' ? <Message text={children} /> : children}</div>
        )}
      </div>
      {action && <div className="row">{action}</div>}
    </div>
  )
}

export function Empty({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <div className="empty">
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  )
}
