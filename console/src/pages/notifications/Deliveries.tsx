import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { EventType, type WebhookDelivery } from '../../gen/muster/v1/notifications_pb'
import { deliveryStatus, enumLabel } from '../../model/status'
import { Badge } from '../../ui/Badge'
import { DataTable, type Column } from '../../ui/DataTable'
import { Select } from '../../ui/fields'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Time } from '../../ui/Time'

const COLUMNS: Column<WebhookDelivery>[] = [
  { header: 'Created', cell: ({ createdMs }) => <Time ms={createdMs} /> },
  { header: 'Webhook', cell: ({ webhook }) => webhook },
  { header: 'Event', cell: ({ event }) => enumLabel(EventType, event) },
  { header: 'Summary', layout: 'wrap', cell: ({ summary }) => summary },
  { header: 'Status', cell: (delivery) => <Badge {...deliveryStatus(delivery)} /> },
  { header: 'Attempts', layout: 'number', cell: ({ attempts }) => attempts },
  {
    header: 'Result',
    layout: 'wrap',
    cell: ({ error, httpStatus, nextAttemptMs }) => (
      <>
        {error ? <span className="bad">{error}</span> : httpStatus > 0 && `HTTP ${httpStatus}`}
        {nextAttemptMs > 0n && (
          <small className="block">
            Next attempt <Time ms={nextAttemptMs} />
          </small>
        )}
      </>
    ),
  },
]

export function Deliveries({ webhooks }: { webhooks: string[] }) {
  const url = useUrlState()
  const webhook = url.get('webhook')
  const query = useApi(
    rpc.listDeliveries,
    { webhook, pageSize: PAGE_SIZE, pageToken: url.get('page') },
    { keepPrevious: true },
  )
  return (
    <Card
      title="Recent deliveries"
      flush
      aside={
        <div className="inline-fields">
          <Select
            label="Webhook"
            options={[['', 'All'], ...new Set([...webhooks, webhook].filter(Boolean))]}
            value={webhook}
            onChange={(event) => url.set({ webhook: event.target.value })}
          />
        </div>
      }
    >
      <Loaded query={query}>
        {({ deliveries, nextPageToken }) => (
          <>
            <DataTable
              stack
              label="Deliveries"
              rows={deliveries}
              columns={COLUMNS}
              rowId={({ id, webhook: name }) => `${name}/${id}`}
              empty={<Empty title="No deliveries yet" />}
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
