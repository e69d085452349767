import { Code } from '@connectrpc/connect'
import { useState } from 'react'
import { call, rpc } from '../../api/client'
import { errorMessage, hasCode } from '../../api/errors'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { AuditLink } from '../../components/links'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { count, timestamp } from '../../model/format'
import { isOpen } from '../../model/rollout'
import { timeline } from '../../model/timeline'
import { Button } from '../../ui/Button'
import { Skeleton } from '../../ui/Loaded'
import { Message } from '../../ui/Message'
import { Card } from '../../ui/Page'

const ENTRIES_MAX = 200
const EVENTS_SHOWN = 15

export function RolloutTimeline({ rollout }: { rollout: Rollout }) {
  const object = `rollout/${rollout.id}`
  const [all, setAll] = useState(false)
  // With the state in the key, the last step appears together with the status that it caused.
  const { data, error, isPending } = usePolled(
    namedQuery('rollout timeline', [object, rollout.rolloutState], (signal) =>
      call(rpc.listAudit, { object, limit: ENTRIES_MAX, allowPartial: true }, signal),
    ),
    { poll: isOpen(rollout) ? POLL.normal : POLL.never, keepPrevious: true },
  )
  const events = timeline(rollout, data?.entries ?? [])
  // What people did is never folded away.
  const shown = events.filter(({ by }, index) => all || by || index >= events.length - EVENTS_SHOWN)
  const denied = hasCode(error, Code.PermissionDenied)
  const note = denied
    ? 'Your role cannot read the audit log, so only the main steps are shown.'
    : error
      ? `Steps may be missing. ${errorMessage(error)}`
      : data?.nextPageToken && `Steps before the last ${count(ENTRIES_MAX)} are in the audit log.`
  return (
    <Card title="Timeline" aside={<AuditLink object={object} />} flush>
      {isPending ? (
        <Skeleton />
      ) : (
        <div className="card-body">
          {note && <small>{note}</small>}
          {shown.length < events.length && (
            <Button onClick={() => setAll(true)}>Show all {count(events.length)} steps</Button>
          )}
          <ol className="timeline compact">
            {shown.map(({ atMs, title, tone, by, detail }, index) => {
              const [day, time] = timestamp(atMs).split(' ')
              const previous = shown[index - 1]
              return (
                <li key={index} data-tone={tone}>
                  <span className="muted" title={timestamp(atMs)}>
                    {time}
                    {!(previous && timestamp(previous.atMs).startsWith(`${day} `)) && (
                      <small className="block">{day}</small>
                    )}
                  </span>
                  <div>
                    <strong>{title}</strong>
                    {by && ` by ${by}`}
                    <span className="block muted">
                      <Message text={detail} />
                    </span>
                  </div>
                </li>
              )
            })}
          </ol>
        </div>
      )}
    </Card>
  )
}
