import { Code } from '@connectrpc/connect'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { hasCode } from '../../api/errors'
import { POLL, useApi } from '../../api/query'
import { ConfigChanges } from '../../components/ConfigChanges'
import { Effects } from '../../components/Effects'
import { Findings } from '../../components/Findings'
import { SettingChanges } from '../../components/SettingChanges'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import type { FamilyPreview } from '../../gen/muster/v1/overlay_types_pb'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { plural, revision as revisionLabel, timestamp } from '../../model/format'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { Empty, Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'
import { PreviewChanges, PreviewDetails } from '../preview/PreviewDetails'
import { useBoundPreview } from './useRollout'

const ROLES_SHOWN = 10

/** What a rollout changes, from the preview that it is bound to. An approver also gets its reach and plan. */
export function RolloutChange({ rollout, forApproval }: { rollout: Rollout; forApproval?: boolean }) {
  const query = useBoundPreview(rollout)
  if (!rollout.preview || hasCode(query.error, Code.NotFound)) return <RevisionChange rollout={rollout} />
  return (
    <Loaded query={query}>
      {(preview) => {
        if (forApproval) {
          return (
            <>
              <p className="muted">
                An approval covers {revisionLabel(rollout.to)} with the plan {rollout.plan}. This is its preview, for
                the fleet as it was at {timestamp(preview.createdMs)}.
              </p>
              <Findings findings={preview.findings} />
              <PreviewDetails preview={preview} />
            </>
          )
        }
        if (preview.overlay && preview.settingChanges.length === 0)
          return <OverlayChange preview={preview} families={preview.overlay.families} />
        return preview.truncated ? <RevisionChange rollout={rollout} /> : <PreviewChanges preview={preview} />
      }}
    </Loaded>
  )
}

function OverlayChange({ preview, families }: { preview: PreviewResponse; families: FamilyPreview[] }) {
  const roles = families.flatMap(({ family, roles }) =>
    roles
      .filter(({ changes }) => changes.length > 0)
      .map(({ role, changes }) => ({ name: `${family}/${role}`, changes })),
  )
  return (
    <>
      <Effects effects={preview.effects} />
      <Card title="Config changes" aside={<Link to={paths.preview(preview.id)}>Whole preview</Link>} flush>
        {roles.slice(0, ROLES_SHOWN).map(({ name, changes }, index) => (
          <details key={name} className="folded" open={index === 0}>
            <summary>
              {name}: {plural(changes.length, 'change')}
            </summary>
            <ConfigChanges label={`Changes to ${name}`} changes={changes} />
          </details>
        ))}
        {roles.length > ROLES_SHOWN && (
          <p className="pager muted">The preview has {plural(roles.length - ROLES_SHOWN, 'more role')}.</p>
        )}
        {roles.length === 0 && (
          <Empty
            title={preview.truncated ? 'The diffs were too large to store' : 'The preview showed no pipeline changes'}
          />
        )}
      </Card>
    </>
  )
}

/** Without a preview, the revisions still show the change, though not by agent. */
function RevisionChange({ rollout: { family, from, to, overlay } }: { rollout: Rollout }) {
  const comparable = from > 0n && !overlay
  const query = useApi(rpc.diffRevisions, { family, from, to }, { poll: POLL.never, enabled: comparable })
  if (!comparable) {
    return (
      <Notice tone="muted">
        No preview of this rollout is stored.{' '}
        <Link to={paths.family(family, { revision: to })}>Read {revisionLabel(to)}</Link> for what it delivers.
      </Notice>
    )
  }
  return (
    <Loaded query={query}>
      {({ effects, settingChanges, roles }) => (
        <>
          <Effects effects={effects} />
          <SettingChanges from={from} changes={settingChanges} />
          {roles
            .filter(({ configChanges }) => configChanges.length > 0)
            .map(({ role, configChanges }) => (
              <Card
                key={role}
                title={`Config changes, role ${role}`}
                aside={`Compared with ${revisionLabel(from)}`}
                flush
              >
                <ConfigChanges label={`Changes to role ${role}`} changes={configChanges} />
              </Card>
            ))}
        </>
      )}
    </Loaded>
  )
}
