import { useState } from 'react'
import { Link } from 'react-router'
import type { RevisionSummary } from '../gen/muster/v1/families_pb'
import { revision } from '../model/format'
import { revisionBadge } from '../model/revisions'
import { Badge } from '../ui/Badge'
import { Button } from '../ui/Button'
import { Card } from '../ui/Page'
import { Time } from '../ui/Time'

const REVISIONS_STEP = 10

interface Props {
  revisions: RevisionSummary[]
  current: bigint
  href: (number: bigint) => string
}

function describe({ note, original, overlays }: RevisionSummary): string {
  if (original === 0n) return note
  const names = overlays.map((overlay) => `${overlay.name} ${revision(overlay.version)}`)
  return names.length > 0 ? `${revision(original)} with ${names.join(', ')}` : `from ${revision(original)}`
}

/** The revisions of a family or an overlay. */
export function RevisionList({ revisions, current, href }: Props) {
  const [shown, setShown] = useState(REVISIONS_STEP)
  return (
    <Card title="Revisions" flush>
      <ul className="list">
        {revisions.slice(0, shown).map((summary) => (
          <li key={summary.number}>
            <Link to={href(summary.number)} aria-current={summary.number === current ? 'true' : undefined}>
              <span className="grow">
                <span className="row between">
                  <strong>{revision(summary.number)}</strong>
                  <Badge {...revisionBadge(summary)} />
                </span>
                <span className="clamp">{describe(summary)}</span>
                <small>
                  {summary.author}, <Time ms={summary.createdMs} />
                </small>
              </span>
            </Link>
          </li>
        ))}
      </ul>
      {revisions.length > shown && (
        <div className="pager">
          <Button onClick={() => setShown(shown + REVISIONS_STEP)}>Show older</Button>
        </div>
      )}
    </Card>
  )
}
