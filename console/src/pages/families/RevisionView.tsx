import { Link } from 'react-router'
import { call, rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { Findings } from '../../components/Findings'
import { OverlayLinks, RevisionLink } from '../../components/links'
import { ThroughputChart } from '../../components/ThroughputChart'
import type { Family, Revision } from '../../gen/muster/v1/families_pb'
import { Permission, RevisionState } from '../../gen/muster/v1/types_pb'
import { duration, revision as revisionLabel, shortHash, timestamp } from '../../model/format'
import { GENERATED_FILE } from '../../model/overlay'
import { revisionBadge } from '../../model/revisions'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { Badge } from '../../ui/Badge'
import { Message } from '../../ui/Message'
import { Notice } from '../../ui/Notice'
import { Card, Facts } from '../../ui/Page'
import { LivePipelines } from './LivePipelines'

export function RevisionView({ family, revision }: { family: Family; revision: Revision }) {
  const name = revisionLabel(revision.number)
  const approvals = revision.given.map(({ by, plan, reason }) => `${by}, with plan ${plan}${reason && `: ${reason}`}`)
  return (
    <>
      {revision.rejected && (
        <Notice tone="bad" title="Rejected">
          {revision.rejected}
        </Notice>
      )}
      <Findings findings={revision.findings} />
      <LivePipelines family={family} shown={revision} />
      {(family.stable > 0n || family.target > 0n) && <ThroughputChart family={family.name} />}
      <Card
        title={`Revision ${name}`}
        aside={
          <>
            <Badge {...revisionBadge(revision)} />
            {revision.revisionState === RevisionState.DRAFT && (
              <Action
                label="Validate"
                title={`Validate ${name} again`}
                description="Runs every check again, for example after you fixed a label."
                permission={Permission.EDIT}
                run={async ({ idempotencyKey }) => {
                  await call(rpc.validateRevision, { family: family.name, revision: revision.number, idempotencyKey })
                  return `Validated ${name}.`
                }}
              />
            )}
          </>
        }
      >
        <Facts
          facts={{
            Note: revision.note,
            Created: `${timestamp(revision.createdMs)} by ${revision.author}`,
            Hash: <code title={revision.hash}>{shortHash(revision.hash)}</code>,
            Commit: revision.commit && <code>{revision.commit}</code>,
            'Composed from': revision.original > 0n && <RevisionLink family={family.name} number={revision.original} />,
            Overlays: revision.overlays.length > 0 && <OverlayLinks overlays={revision.overlays} />,
            Telemetry: <Telemetry family={family} revision={revision} />,
            Durability: revision.durabilityDirectory ? <code>{revision.durabilityDirectory}</code> : 'Off',
            Approvals: (
              <span className="prewrap">
                {[revision.approvals > 0 ? `${revision.approvals} required` : 'None required', ...approvals].join('\n')}
              </span>
            ),
            Policies: revision.policies.length > 0 && (
              <span className="prewrap">
                <Message text={revision.policies.join('\n')} />
              </span>
            ),
          }}
        />
      </Card>
    </>
  )
}

/** The API reports only the family's own setting, so an overlay's shows in the file that it generates. */
const overlayAddsTelemetry = ({ roles }: Revision) =>
  roles.some(({ config }) => config.some(({ name, body }) => name === GENERATED_FILE && /\bperiodic"?:/.test(body)))

function Telemetry({ family: { name, stable }, revision }: { family: Family; revision: Revision }) {
  const interval = revision.telemetryIntervalMs
  // A revision without overlays gets those of the stable one when it is rolled out.
  const inherits = interval === 0n && stable > 0n && revision.overlays.length === 0
  const running = useApi(rpc.getFamily, { name, revision: stable }, { poll: POLL.never, enabled: inherits })
  const composed = (inherits && running.data?.revision) || revision
  if (interval === 0n && !overlayAddsTelemetry(composed)) return 'Off'
  return (
    <>
      On, {interval > 0n ? `every ${duration(interval)}` : 'through an overlay'}. See the{' '}
      <Link to={paths.usage({ family: name })}>usage</Link>.
    </>
  )
}
