import { matchPath, NavLink, useLocation } from 'react-router'
import type { Caller } from '../gen/muster/v1/admin_pb'
import { navigation } from './navigation'

/** The pages of the current menu entry. An object's page has a breadcrumb instead. */
export function PageTabs({ caller }: { caller: Caller }) {
  const { pathname } = useLocation()
  const entry = navigation(caller).find(({ pages }) => pages.some(({ to }) => matchPath(to, pathname)))
  if (!entry || entry.pages.length < 2) return null
  return (
    <nav className="tabs page-tabs" aria-label="Pages">
      {entry.pages.map(({ label, to }) => (
        <NavLink key={to} to={to}>
          {label}
        </NavLink>
      ))}
    </nav>
  )
}
