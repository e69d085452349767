import { Menu, Monitor, Moon, Sun } from 'lucide-react'
import { useState } from 'react'
import { Link, useLocation } from 'react-router'
import { HEADER_PATTERN, session } from '../api/session'
import logo from '../assets/logo.svg'
import type { Caller } from '../gen/muster/v1/admin_pb'
import { OperatorRole } from '../gen/muster/v1/types_pb'
import { enumLabel } from '../model/status'
import { Action } from '../ui/Action'
import { Button } from '../ui/Button'
import { TextField } from '../ui/fields'
import { entryOf, navigation } from './navigation'
import { Shortcuts } from './Shortcuts'
import { applyTheme, storedTheme, THEMES } from './theme'

const THEME_ICONS = { system: Monitor, light: Sun, dark: Moon }

export function Sidebar({ caller }: { caller: Caller }) {
  // Only narrow screens collapse the menu.
  const [expanded, setExpanded] = useState(false)
  const current = entryOf(useLocation().pathname)
  return (
    <header className="sidebar" data-expanded={expanded}>
      <div className="brand">
        <Link to="/">
          <img src={logo} alt="" width={22} height={22} />
          Muster
        </Link>
        <Button variant="quiet" aria-label="Menu" aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
          <Menu aria-hidden />
        </Button>
      </div>
      <div className="sidebar-body">
        <Shortcuts />
        <nav aria-label="Main">
          {navigation(caller).map(({ label, to, Icon }) => (
            <Link key={label} to={to} aria-current={label === current || undefined} onClick={() => setExpanded(false)}>
              <Icon aria-hidden />
              {label}
            </Link>
          ))}
        </nav>
        <div className="account">
          <div>
            <div className="truncate" title={caller.name}>
              {caller.name}
            </div>
            <small className="row between">
              {caller.roles.join(', ') || enumLabel(OperatorRole, caller.role)}
              <a href="/assets/licenses.txt" target="_blank" rel="noreferrer">
                Licences
              </a>
            </small>
          </div>
          <div className="row between">
            <ThemeSwitch />
            {session.token() || session.provider() ? <SignOut /> : <SetName />}
          </div>
        </div>
      </div>
    </header>
  )
}

function ThemeSwitch() {
  const [current, setCurrent] = useState(storedTheme)
  return (
    <div className="segments" role="group" aria-label="Theme">
      {THEMES.map((theme) => {
        const Icon = THEME_ICONS[theme]
        const choose = () => {
          applyTheme(theme)
          setCurrent(theme)
        }
        return (
          <button
            key={theme}
            type="button"
            title={`Use the ${theme} theme`}
            aria-pressed={theme === current}
            onClick={choose}
          >
            <Icon aria-hidden />
          </button>
        )
      })}
    </div>
  )
}

function SignOut() {
  async function signOut() {
    if (session.provider()) await (await import('../api/oidc')).signOut()
    session.clearToken()
    // A full load drops everything that was fetched with the token.
    location.assign('/')
  }
  return (
    <Button variant="quiet" onClick={() => void signOut()}>
      Sign out
    </Button>
  )
}

function SetName() {
  return (
    <Action
      label="Set name"
      variant="quiet"
      title="Your name in the audit log"
      description="This server does not require tokens, so it records the name without verifying it."
      run={({ value }) => {
        session.setUser(value('name'))
        return Promise.resolve(undefined)
      }}
    >
      <TextField
        label="Name"
        name="name"
        hint="ASCII, without spaces."
        required
        autoFocus
        maxLength={63}
        pattern={HEADER_PATTERN}
        defaultValue={session.user()}
      />
    </Action>
  )
}
