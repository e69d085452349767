import { Link, useRouteError } from 'react-router'
import { errorMessage } from '../api/errors'
import { Button } from '../ui/Button'
import { Empty, Notice } from '../ui/Notice'
import { Page } from '../ui/Page'

export function RouteError() {
  return (
    <Page title="This page failed" description="If the server was upgraded or restarted, reloading fixes this.">
      <Notice tone="bad" action={<Button onClick={() => location.reload()}>Reload</Button>}>
        {errorMessage(useRouteError())}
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
