import { useState } from 'react'
import { Link } from 'react-router'
import { Findings } from '../../components/Findings'
import { AuditLink } from '../../components/links'
import { FailureNotice } from '../../components/RevisionFailure'
import type { RevisionSummary } from '../../gen/muster/v1/families_pb'
import type { OverlayDetail } from '../../gen/muster/v1/overlays_pb'
import { revision, shortHash, timestamp } from '../../model/format'
import { overlayKey } from '../../model/overlay'
import { revisionBadge } from '../../model/revisions'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Empty, Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { YamlEditor } from '../../ui/YamlEditor'
import { Outdated } from '../leaks/LeakActions'

interface Props {
  name: string
  summary: RevisionSummary
  detail: OverlayDetail
}

export function VersionView({ name, summary, detail: { overlay, manifest, generated, outdatedReason } }: Props) {
  const [showsGenerated, setShowsGenerated] = useState(false)
  const given = summary.given.map(({ by, plan, reason }) => `${by}, with plan ${plan}${reason && `: ${reason}`}`)
  const required = `${summary.approvals || 'None'} required by the overlay. Its families can require more`
  return (
    <>
      {summary.rejected && (
        <Notice tone="bad" title="Rejected">
          {summary.rejected}
        </Notice>
      )}
      <Outdated name={name} reason={outdatedReason} />
      <FailureNotice family={overlayKey(name)} revision={summary} />
      <Findings findings={summary.findings} />
      <Card
        title={`Revision ${revision(summary.number)}`}
        flush
        aside={
          <>
            <Badge {...revisionBadge(summary)} />
            {Boolean(overlay?.stable) && <Link to={paths.compliance({ rule: overlayKey(name) })}>Compliance</Link>}
            <AuditLink object={overlayKey(name)} />
          </>
        }
      >
        <div className="card-body">
          <Facts
            facts={{
              Note: summary.note,
              Created: `${timestamp(summary.createdMs)} by ${summary.author}`,
              Hash: <code title={summary.hash}>{shortHash(summary.hash)}</code>,
              Commit: summary.commit && <code>{summary.commit}</code>,
              Approvals: <span className="prewrap">{[required, ...given].join('\n')}</span>,
            }}
          />
        </div>
        {manifest ? (
          <YamlEditor label="Overlay manifest" initialText={manifest} />
        ) : (
          <Empty title="This revision removes the overlay from every family" />
        )}
        {generated && (
          <details className="card-body" onToggle={(event) => setShowsGenerated(event.currentTarget.open)}>
            <summary>Generated components and tests</summary>
            {showsGenerated && <YamlEditor label="Generated manifest" initialText={generated} />}
          </details>
        )}
      </Card>
    </>
  )
}
