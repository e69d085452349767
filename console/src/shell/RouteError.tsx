import { Link, useRouteError } from 'react-router'
import { errorMessage } from '../api/errors'
import { Button } from '../ui/Button'
import { Empty, Notice } from '../ui/Notice'
import { Page } from '../ui/Page'

/** A page's code could not be downloaded. Each browser words that differently. */
export class PageUnavailable extends Error {}

export function RouteError() {
  const error = useRouteError()
  const reload = <Button onClick={() => location.reload()}>Reload</Button>
  if (error instanceof PageUnavailable) {
    return (
      <Page title="This page could not be loaded">
        <Notice tone="warn" action={reload}>
          The server is unreachable, or it was upgraded after you opened the console. Reload once it is back.
        </Notice>
      </Page>
    )
  }
  return (
    <Page title="This page failed" description="If the server was upgraded or restarted, reloading fixes this.">
      <Notice tone="bad" action={reload}>
        {errorMessage(error)}
      </Notice>
    </Page>
  )
}

export function NotFound() {
  return (
    <Page title="Page not found">
      <Empty title="There is no page at this address">
        Go to the <Link to="/">overview</Link>.
      </Empty>
    </Page>
  )
}
