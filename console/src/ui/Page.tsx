import { CircleHelp } from 'lucide-react'
import { useId, type ReactNode } from 'react'
import { Link, useLocation } from 'react-router'
import { guideOf } from '../model/manual'
import { Term } from './Term'

interface PageProps {
  title: string
  parent?: { label: string; to: string }
  status?: ReactNode
  description?: ReactNode
  actions?: ReactNode
  children: ReactNode
}

export function Page({ title, parent, status, description, actions, children }: PageProps) {
  const { pathname } = useLocation()
  return (
    <div className="page">
      <title>{`${title} · Muster`}</title>
      <header className="page-header">
        <div>
          <div className="page-title">
            {parent && (
              <Link className="crumb" to={parent.to}>
                {parent.label}
              </Link>
            )}
            <h1>{title}</h1>
            {status && <span className="row">{status}</span>}
          </div>
          {description && <p className="muted">{description}</p>}
        </div>
        <div className="row">
          {actions}{' '}
          <Link className="help" to={guideOf(pathname)} aria-label="Help" title="Read about this page in the manual">
            <CircleHelp aria-hidden />
          </Link>
        </div>
      </header>
      {children}
    </div>
  )
}

interface CardProps {
  title: string
  aside?: ReactNode
  /** No padding, for tables and lists. */
  flush?: boolean
  children: ReactNode
}

export function Card({ title, aside, flush, children }: CardProps) {
  const id = useId()
  return (
    <section className="card" aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {aside && <div className="row muted">{aside}</div>}
      </header>
      {flush ? children : <div className="card-body">{children}</div>}
    </section>
  )
}

/** A definition list. Entries without a value are left out. */
export function Facts({ facts }: { facts: Record<string, ReactNode> }) {
  return (
    <dl className="facts">
      {Object.entries(facts)
        .filter(([, value]) => Boolean(value))
        .map(([name, value]) => (
          <div key={name}>
            <dt>
              <Term name={name} />
            </dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}
