import { Link, useParams } from 'react-router'
import { useDenial } from '../../api/caller'
import { rpc } from '../../api/client'
import { useApi } from '../../api/query'
import { OverlayLinks, RevisionLink } from '../../components/links'
import { FailureNotice } from '../../components/RevisionFailure'
import { RolloutTable } from '../../components/RolloutTable'
import { Undo } from '../../components/Undo'
import { usePreview } from '../../components/usePreview'
import type { Family, Revision, RevisionSummary } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { claimTone } from '../../model/claims'
import { parseRevision, revision } from '../../model/format'
import { isEarlier } from '../../model/overlay'
import { revisionBadge } from '../../model/revisions'
import { paths } from '../../paths'
import { Badge } from '../../ui/Badge'
import { Button, LinkButton } from '../../ui/Button'
import { useUrlState } from '../../ui/hooks'
import { Loaded } from '../../ui/Loaded'
import { Empty, Notice } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PAGE_SIZE, Pager } from '../../ui/Pager'
import { Tabs, useTab } from '../../ui/Tabs'
import { CanaryPreview } from './CanaryPreview'
import { FamilySettings } from './FamilySettings'
import { FamilySidebar } from './FamilySidebar'
import { DefaultsNotice } from './DefaultsNotice'
import { OutdatedNotice } from './OutdatedNotice'
import { RevisionDiff } from './RevisionDiff'
import { RevisionView } from './RevisionView'
import { RoleConfigs } from './RoleConfigs'
import { SourceBadge, SyncNotice } from './SourceSync'
import { useFamily } from './useFamily'

const TABS = { revision: 'Pipeline', yaml: 'YAML', changes: 'Changes', rollouts: 'Rollouts', settings: 'Settings' }

export default function FamilyPage() {
  const { name = '' } = useParams()
  const tab = useTab('tab', TABS)
  const named = parseRevision(useUrlState().get('revision'))
  const query = useFamily(name, named)
  const { detail, base = 0n, skipped } = query.data ?? {}
  const { family, revision: shown, revisions = [] } = detail ?? {}
  const stable = revisions.find(({ number }) => number === family?.stable)

  return (
    <Page
      title={name}
      parent={{ label: 'Families', to: '/families' }}
      status={
        family && (
          <>
            <Badge tone={family.stable > 0n ? 'ok' : 'muted'} label={`stable: ${revision(family.stable)}`} />
            {family.target > 0n && family.target !== family.stable && (
              <Badge tone="info" label={`target: ${revision(family.target)}`} />
            )}
            {family.source && <SourceBadge family={family} />}
          </>
        )
      }
      actions={family && shown && <Actions family={family} shown={shown} base={base} revisions={revisions} />}
    >
      <Loaded query={query}>
        {() =>
          family &&
          shown && (
            <>
              <FailureNotice family={name} revision={shown} />
              <HealthNotice family={family} />
              {family.outdated && <OutdatedNotice family={family} />}
              {family.lacksDefaults && <DefaultsNotice family={family} />}
              {skipped && (
                <Notice tone="warn">
                  This is what runs now. The later revision <RevisionLink family={name} number={skipped.number} /> was{' '}
                  {revisionBadge(skipped).label}.
                </Notice>
              )}
              {stable && stable.baselineOf > 0n && (
                <Notice tone="warn">
                  The family went back from {revision(stable.baselineOf)} to its baseline,{' '}
                  <RevisionLink family={name} number={stable.number} />.
                </Notice>
              )}
              {family.source && <SyncNotice family={family} />}
              {family.rollout && (
                <Notice tone="info">
                  Rollout <Link to={paths.rollout(family.rollout)}>{family.rollout}</Link> is open.
                </Notice>
              )}
              {stable && stable.overlays.length > 0 && stable.number !== shown.number && (
                <Notice tone="info">
                  The stable revision <RevisionLink family={name} number={stable.number} />{' '}
                  {stable.original > 0n ? `is ${revision(stable.original)} with` : 'has'}{' '}
                  <OverlayLinks overlays={stable.overlays} />
                </Notice>
              )}
              <div className="with-aside">
                <div className="stack">
                  <Tabs label="Family details" param="tab" options={TABS} />
                  {tab === 'revision' && <RevisionView family={family} revision={shown} />}
                  {tab === 'yaml' && <RoleConfigs revision={shown} />}
                  {tab === 'changes' && (
                    <RevisionDiff family={name} stable={family.stable} to={shown.number} revisions={revisions} />
                  )}
                  {tab === 'rollouts' && <Rollouts family={name} />}
                  {tab === 'settings' && <FamilySettings family={family} />}
                </div>
                <FamilySidebar family={family} revisions={revisions} current={shown.number} />
              </div>
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

/** The picture draws only connected agents, so it cannot show that they are lost. */
function HealthNotice({ family: { name, health } }: { family: Family }) {
  if (!health || !['bad', 'warn'].includes(claimTone(health))) return null
  return (
    <Notice tone={claimTone(health)}>
      <Link to={paths.agents({ family: name, state: health.state })}>{health.summary}</Link>
    </Notice>
  )
}

interface ActionsProps {
  family: Family
  shown: Revision
  /** The revision that an edit starts from. */
  base: bigint
  revisions: RevisionSummary[]
}

function Actions({ family, shown, base, revisions }: ActionsProps) {
  const preview = usePreview()
  const back = isEarlier(revisions, shown.number, family.stable)
  const canary = useUrlState().get('canary')
  return (
    <>
      <LinkButton
        variant={shown.failure ? 'primary' : 'default'}
        to={paths.editFamily(family.name, { canary })}
        disabledReason={useDenial(Permission.EDIT)}
      >
        {base === family.latest ? 'Edit' : `Edit from ${revision(base)}`}
      </LinkButton>
      {(family.stable > 0n || family.target > 0n) && <Undo family={family.name} />}
      {canary && <CanaryPreview family={family.name} revision={shown.number} selector={canary} />}
      <Button
        variant={shown.failure || canary ? 'default' : 'primary'}
        disabledReason={preview.busyReason}
        onClick={() => preview.open({ family: family.name, revision: shown.number, back })}
      >
        {back ? 'Preview rollback to' : 'Preview'} {revision(shown.number)}
      </Button>
    </>
  )
}

function Rollouts({ family }: { family: string }) {
  const query = useApi(rpc.listRollouts, { family, pageSize: PAGE_SIZE, pageToken: useUrlState().get('page') })
  return (
    <div className="card">
      <Loaded query={query}>
        {({ rollouts, nextPageToken }) => (
          <>
            <RolloutTable
              rollouts={rollouts}
              empty={<Empty title="No rollouts yet">Preview a revision to start one.</Empty>}
            />
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </div>
  )
}
