import type { CollectorError } from '../gen/muster/v1/types_pb'
import { capitalize, plural, printable } from '../model/format'
import { Badge } from '../ui/Badge'
import { Time } from '../ui/Time'
import { AgentLinks } from './AgentLinks'

/** What collectors have logged. `ofFleet` adds the agents, which an agent's page and a gate already name. */
export function CollectorErrors({ errors, ofFleet = false }: { errors: CollectorError[]; ofFleet?: boolean }) {
  return (
    <ul className="collector-errors" aria-label="Collector errors">
      {errors.map(
        ({ kind, component, cause, message, warning, agents, rejected, firstMs, lastMs, examples }, index) => (
          <li key={index}>
            <p className="row">
              <Badge label={cause || (warning ? 'warning' : 'error')} tone={warning ? 'muted' : 'bad'} />
              <b>{capitalize(`${kind} ${component}`)}</b>
              <span className="muted">
                {ofFleet && `${plural(agents, 'agent')}, `}
                {rejected > 0n && `${plural(rejected, 'item')} lost, `}
                first seen <Time ms={firstMs} />, last <Time ms={lastMs} />
              </span>
              {ofFleet && <AgentLinks uids={examples} />}
            </p>
            {message && <code>{printable(message)}</code>}
          </li>
        ),
      )}
    </ul>
  )
}
