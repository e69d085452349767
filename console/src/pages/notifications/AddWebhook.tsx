import { call, rpc } from '../../api/client'
import type { Issued } from '../../components/NewToken'
import { EventType, WebhookFormat } from '../../gen/muster/v1/notifications_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { capitalize } from '../../model/format'
import { enumLabel } from '../../model/status'
import { Action } from '../../ui/Action'
import { Checkbox, Select, TextField } from '../../ui/fields'

/** The events that a webhook can subscribe to. */
export const EVENTS = [
  EventType.ROLLOUT_HALTED,
  EventType.ROLLOUT_COMPLETED,
  EventType.APPROVAL_NEEDED,
  EventType.OUTLIER_FOUND,
  EventType.COVERAGE_GAP,
  EventType.POLICY_VIOLATED,
  EventType.DATA_LOST,
  EventType.BACKLOG_FOUND,
  EventType.SOURCE_STOPPED,
  EventType.INCIDENT_STARTED,
  EventType.INCIDENT_ENDED,
  EventType.TOKEN_WAITING,
  EventType.CLUSTER_UNHEALTHY,
]

export function AddWebhook({ onSecret }: { onSecret: (issued: Issued) => void }) {
  return (
    <Action
      label="Add webhook"
      variant="primary"
      title="Add a webhook"
      permission={Permission.EDIT}
      run={async ({ value, idempotencyKey }) => {
        const name = value('name')
        const events = EVENTS.filter((event) => value(`event-${event}`))
        // The server reads an empty list as all events.
        if (events.length === 0) throw new Error('Choose at least one event.')
        const format = value('format') === 'Slack' ? WebhookFormat.SLACK : WebhookFormat.JSON
        const { secret } = await call(rpc.addWebhook, { name, url: value('url'), format, events, idempotencyKey })
        onSecret({ name, secret })
        return undefined
      }}
    >
      <TextField label="Name" name="name" required autoFocus />
      <TextField
        label="URL"
        name="url"
        type="url"
        required
        hint="The server's --webhook-hosts must allow its host. The path is never shown again."
      />
      <Select label="Format" name="format" options={['JSON', 'Slack']} />
      <fieldset>
        <legend>Events</legend>
        {EVENTS.map((event) => (
          <Checkbox
            key={event}
            name={`event-${event}`}
            label={capitalize(enumLabel(EventType, event))}
            defaultChecked
          />
        ))}
      </fieldset>
    </Action>
  )
}
