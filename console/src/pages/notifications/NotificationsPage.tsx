import { useMutation } from '@tanstack/react-query'
import { useState } from 'react'
import { useDenial } from '../../api/caller'
import { call, rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { queryClient, useApi } from '../../api/query'
import { Chips } from '../../components/Chips'
import { SecretNotice, type Issued } from '../../components/NewToken'
import { EventType, WebhookDeliveryState, WebhookFormat, type Webhook } from '../../gen/muster/v1/notifications_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { count } from '../../model/format'
import { deliveryStatus, enumLabel } from '../../model/status'
import { Action } from '../../ui/Action'
import { Dot } from '../../ui/Badge'
import { Button } from '../../ui/Button'
import { DataTable, type Column } from '../../ui/DataTable'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card, Page } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { toast } from '../../ui/toast'
import { AddWebhook, EVENTS } from './AddWebhook'
import { Deliveries } from './Deliveries'

const COLUMNS: Column<Webhook>[] = [
  { header: 'Webhook', cell: ({ name }) => <strong>{name}</strong> },
  { header: 'Receiver', cell: ({ origin }) => <code title={origin}>{origin}</code> },
  { header: 'Format', cell: ({ format }) => (format === WebhookFormat.SLACK ? 'Slack' : 'JSON') },
  {
    header: 'Events',
    layout: 'wrap',
    cell: ({ events }) =>
      events.length === 0 || EVENTS.every((event) => events.includes(event)) ? (
        'all'
      ) : (
        <Chips items={events.map((event) => enumLabel(EventType, event))} />
      ),
  },
  {
    header: 'Last delivery',
    cell: ({ last }) =>
      last ? (
        <>
          <Dot {...deliveryStatus(last)} />{' '}
          <span className="muted">
            <Time ms={last.attemptedMs} />
          </span>
        </>
      ) : (
        <span className="muted">none</span>
      ),
  },
  { header: 'Pending', layout: 'number', cell: ({ pending }) => count(pending) },
  { header: 'Actions', layout: 'actions', cell: ({ name }) => <WebhookActions name={name} /> },
]

export default function NotificationsPage() {
  const query = useApi(rpc.listWebhooks, {})
  const [issued, setIssued] = useState<Issued>()
  const names = query.data?.webhooks.map(({ name }) => name) ?? []
  return (
    <Page
      title="Notifications"
      description="Signed webhooks for rollouts, approvals, lost data, leaks and the cluster's health."
      actions={<AddWebhook onSecret={setIssued} />}
    >
      {issued && <SecretNotice label="signing secret" issued={issued} onDone={() => setIssued(undefined)} />}
      <Card title="Webhooks" flush>
        <Loaded query={query}>
          {({ webhooks }) => (
            <DataTable
              stack
              label="Webhooks"
              rows={webhooks}
              columns={COLUMNS}
              rowId={({ name }) => name}
              empty={
                <Empty title="No webhooks">
                  Allow the receiver's host with the server's <code>--webhook-hosts</code>, then add one.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Card>
      {names.length > 0 && <Deliveries webhooks={names} />}
    </Page>
  )
}

function WebhookActions({ name }: { name: string }) {
  const url = useUrlState()
  const denial = useDenial(Permission.EDIT)
  const test = useMutation({
    mutationFn: () => call(rpc.testWebhook, { name }),
    onSuccess({ state, error }) {
      if (state === WebhookDeliveryState.DELIVERED) toast(`Delivered a test event to ${name}.`)
      else toast(`The test of ${name} failed: ${error}`, 'bad')
    },
    onError: (error) => toast(errorMessage(error), 'bad'),
    onSettled: () => void queryClient.invalidateQueries(),
  })
  return (
    <div className="row end nowrap">
      <Button
        disabledReason={denial ?? (test.isPending ? 'Waiting for the receiver.' : undefined)}
        onClick={() => test.mutate()}
      >
        Test
      </Button>
      <Action
        label="Remove"
        variant="danger"
        title={`Remove the webhook ${name}`}
        description="Its pending deliveries are dropped. This cannot be undone."
        permission={Permission.EDIT}
        run={async ({ idempotencyKey }) => {
          await call(rpc.removeWebhook, { name, idempotencyKey })
          if (url.get('webhook') === name) url.set({ webhook: '' })
          return `Removed the webhook ${name}.`
        }}
      />
    </div>
  )
}
