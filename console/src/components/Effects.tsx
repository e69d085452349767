import { useState } from 'react'
import { EffectKind, type Effect } from '../gen/muster/v1/change_types_pb'
import { capitalize, count } from '../model/format'
import { enumLabel, type Status } from '../model/status'
import { Badge } from '../ui/Badge'
import { Button } from '../ui/Button'
import { Message } from '../ui/Message'
import { Card } from '../ui/Page'

/** The limit is for each kind, so that forty new destinations cannot hide that TLS is off. */
const SHOWN_PER_KIND = 3

function effectStatus(kind: EffectKind): Status {
  if (kind === EffectKind.TLS_OFF) return { label: 'TLS off', tone: 'bad' }
  const losesData = kind === EffectKind.PIPELINE_REMOVED || kind === EffectKind.LISTENER_REMOVED
  return { label: enumLabel(EffectKind, kind), tone: losesData ? 'bad' : 'warn' }
}

/** The consequences of a change that a reviewer must not miss. Renders nothing if there are none. */
export function Effects({ effects }: { effects: Effect[] }) {
  const [all, setAll] = useState(false)
  if (effects.length === 0) return null
  const kinds = [...new Set(effects.map(({ kind }) => kind))]
  const firstOf = (wanted: EffectKind) => effects.filter(({ kind }) => kind === wanted).slice(0, SHOWN_PER_KIND)
  const shown = all ? effects : kinds.flatMap(firstOf)
  return (
    <Card title="What this change can do" flush>
      <ul className="list effects">
        {shown.map(({ kind, role, path, message }, index) => (
          <li key={index} className="item">
            <Badge {...effectStatus(kind)} />
            <div className="grow">
              <Message text={capitalize(message)} />
              <small className="block">
                {role && `Role ${role}: `}
                <code>{path || 'collector'}</code>
              </small>
            </div>
          </li>
        ))}
      </ul>
      {shown.length < effects.length && (
        <div className="pager">
          <Button onClick={() => setAll(true)}>Show {count(effects.length - shown.length)} more</Button>
        </div>
      )}
    </Card>
  )
}
