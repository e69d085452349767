import { Code } from '@connectrpc/connect'
import { Outlet, ScrollRestoration, useLocation, useNavigation } from 'react-router'
import { CallerContext } from '../api/caller'
import { rpc } from '../api/client'
import { errorMessage, hasCode } from '../api/errors'
import { POLL, useApi } from '../api/query'
import { Loaded } from '../ui/Loaded'
import { Notice } from '../ui/Notice'
import { Toasts } from '../ui/toast'
import { PageTabs } from './PageTabs'
import { Sidebar } from './Sidebar'
import { SignIn } from './SignIn'

export function App() {
  const caller = useApi(rpc.getCaller, {}, { poll: POLL.slow })
  const { pathname } = useLocation()
  const navigating = useNavigation().state !== 'idle'

  if (hasCode(caller.error, Code.Unauthenticated)) return <SignIn refusal={errorMessage(caller.error)} />
  if (!caller.data) {
    return (
      <main className="centered">
        <Loaded query={caller}>{() => null}</Loaded>
      </main>
    )
  }
  return (
    <CallerContext value={caller.data}>
      <a className="skip-link" href="#main">
        Skip to content
      </a>
      <div className="shell">
        <Sidebar caller={caller.data} />
        <div className="content">
          <PageTabs caller={caller.data} />
          <main id="main" tabIndex={-1} aria-busy={navigating}>
            {caller.error && (
              <div className="offline">
                <Notice tone="warn" title="Reconnecting">
                  {errorMessage(caller.error)} This page shows the last data received.
                </Notice>
              </div>
            )}
            {/* The key keeps one object's form state from carrying over to the next. */}
            <Outlet key={pathname} />
          </main>
        </div>
      </div>
      <Toasts />
      <ScrollRestoration />
    </CallerContext>
  )
}
