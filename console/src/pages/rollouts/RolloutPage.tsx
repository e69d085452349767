import { Link, useParams } from 'react-router'
import { useDenial } from '../../api/caller'
import { AgentCount, FamilyLink, RevisionLink, RolloutLink } from '../../components/links'
import { RestartRisks } from '../../components/RestartRisks'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { Permission, RolloutState } from '../../gen/muster/v1/types_pb'
import { count, duration, plural } from '../../model/format'
import { onStopLabel } from '../../model/plan'
import { buckets, headline, isOpen, rolloutTitle } from '../../model/rollout'
import { deliveredKind, secretName } from '../../model/secret'
import { describeTeams } from '../../model/tenant'
import { describeInstalls } from '../../model/versions'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { Legend, Meter } from '../../ui/Meter'
import { Notice } from '../../ui/Notice'
import { Card, Facts, Page } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { OverlayRollout } from '../overlays/OverlayRollout'
import { Certificate } from './Certificate'
import { ConvergenceChart } from './ConvergenceChart'
import { Delivery } from './Delivery'
import { RevisionCosts } from './RevisionCosts'
import { RoleWaves } from './RoleWaves'
import { RolloutActions } from './RolloutActions'
import { RolloutChange } from './RolloutChange'
import { RolloutFailures } from './RolloutFailures'
import { RolloutNotices } from './RolloutNotices'
import { RolloutResult } from './RolloutResult'
import { RolloutStatus } from './RolloutStatus'
import { RolloutTimeline } from './RolloutTimeline'
import { useCertificate, useListsMembers, useRollout } from './useRollout'

export default function RolloutPage() {
  const { id = '' } = useParams()
  const query = useRollout(id)
  const { data } = query
  const movesParent = useDenial(Permission.MOVE_ROLLOUT, true) === undefined
  return (
    <Page
      title={data ? rolloutTitle(data) : id}
      parent={{ label: 'Rollouts', to: '/rollouts' }}
      status={<RolloutStatus rollout={data} />}
      description={
        data?.overlay && (
          <Link to={paths.family(data.family, { revision: data.to })}>Show the {deliveredKind(data.family)}</Link>
        )
      }
      actions={data && <RolloutActions rollout={data} />}
    >
      <Loaded query={query}>
        {(rollout) => (
          <>
            {rollout.parent && (
              <Notice tone="info">
                Part of the overlay rollout <RolloutLink id={rollout.parent} />.{' '}
                {movesParent ? 'Pause, resume or undo it there.' : 'Your role cannot pause, resume or undo it.'}
              </Notice>
            )}
            {rollout.tenants.length > 0 && (
              <Notice tone="info">
                Carries the <Link to="/tenants">tenant</Link> changes of {describeTeams(rollout.tenants, Infinity)}.
              </Notice>
            )}
            {!rollout.overlay && <RolloutNotices rollout={rollout} />}
            <RolloutFailures rollout={rollout} />
            {!rollout.overlay && <RolloutResult rollout={rollout} />}
            <Delivery rollout={rollout} />
            <RestartRisks risks={rollout.restartRisks} taken />
            <div className="with-aside wide">
              <div className="stack">
                {rollout.overlay ? <OverlayRollout rollout={rollout} /> : <FamilyRollout rollout={rollout} />}
              </div>
              <div className="stack">
                <Details rollout={rollout} />
                <RolloutTimeline rollout={rollout} />
                {!rollout.overlay && rollout.startedMs > 0n && <ConvergenceChart rollout={rollout} />}
              </div>
            </div>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function FamilyRollout({ rollout }: { rollout: Rollout }) {
  const certificate = useCertificate(rollout)
  const completed = rollout.rolloutState === RolloutState.COMPLETED
  if (rollout.rolloutState === RolloutState.AWAITING_APPROVAL) return <RolloutChange rollout={rollout} forApproval />
  return (
    <>
      {completed && <Certificate rollout={rollout} />}
      {(!completed || (certificate.error && !certificate.data)) && <Progress rollout={rollout} />}
      {completed && <RolloutChange rollout={rollout} />}
      {rollout.roles.map((role) => (
        <RoleWaves key={role.role} rollout={rollout} role={role} />
      ))}
      {!completed && <RolloutChange rollout={rollout} />}
      <RevisionCosts rollout={rollout} />
    </>
  )
}

function Progress({ rollout }: { rollout: Rollout }) {
  const { id, total } = rollout
  const listed = useListsMembers(rollout)
  const members = total?.members ?? 0n
  const { figure, text } = headline(total)
  const segments = buckets(total, isOpen(rollout)).map((segment) => ({
    ...segment,
    to: listed ? paths.agents({ rollout: id, bucket: segment.bucket }) : undefined,
  }))
  return (
    <section className="card card-body progress" aria-label="Progress">
      <div className="row between">
        <span>
          <b className="figure">{figure}</b> <span className="muted">{text}</span>
        </span>
        {listed ? (
          <Link to={paths.agents({ rollout: id })}>{plural(members, 'member')}</Link>
        ) : (
          plural(members, 'member')
        )}
      </div>
      <Meter segments={segments.filter(({ bucket }) => bucket !== 'unchanged')} />
      <Legend segments={segments} />
      {rollout.packages && <span className="muted">Packages: {describeInstalls(rollout.packages)}</span>}
    </section>
  )
}

function approvers({ approvals, approvalsNeeded, debt }: Rollout): string {
  const names = approvals.map(({ by }) => by).join(', ')
  if (approvals.length >= approvalsNeeded) return names || 'No approval needed'
  return `${names || 'Nobody'} (${count(approvalsNeeded)} needed${debt ? ', skipped' : ''})`
}

function Details({ rollout }: { rollout: Rollout }) {
  const { id, family, from, to, startedMs, endedMs, debt } = rollout
  const listed = useListsMembers(rollout)
  // The certificate counts these as they were at the end.
  const certified = useCertificate(rollout).data !== undefined
  return (
    <Card
      title="Details"
      aside={
        from > 0n &&
        !rollout.restart &&
        !rollout.overlay && (
          <Link to={paths.family(family, { tab: 'changes', from, revision: to })}>Compare revisions</Link>
        )
      }
    >
      <Facts
        facts={{
          ID: <code>{id}</code>,
          [secretName(family) ? 'Secret' : rollout.overlay ? 'Overlay' : 'Family']: <FamilyLink name={family} />,
          Revision: (
            <>
              {rollout.back && 'Back to '}
              <RevisionLink family={family} number={to} />
            </>
          ),
          Plan: rollout.plan,
          Author: rollout.author,
          'Started by': rollout.actor,
          'Approved by': !rollout.parent && approvers(rollout),
          Created: <Time ms={rollout.createdMs} />,
          Ended: endedMs > 0n && <Time ms={endedMs} />,
          Duration: startedMs > 0n && endedMs > startedMs && duration(endedMs - startedMs),
          'If a gate fails': onStopLabel(rollout.stopAction),
          Replaces: rollout.supersedes && <RolloutLink id={rollout.supersedes} family={family} />,
          Absent: !certified && rollout.absent > 0n && (
            <AgentCount value={rollout.absent} filter={listed ? { rollout: id, bucket: 'absent' } : undefined} />
          ),
          'Late joiners': !certified && rollout.late > 0n && count(rollout.late),
          'Left behind': rollout.leftBehind > 0n && (
            <Link to={paths.agents({ family, state: 'left behind' })}>{count(rollout.leftBehind)}</Link>
          ),
          Review: debt?.reviewedBy && `${debt.reviewedBy}: ${debt.note}`,
        }}
      />
      {rollout.schedule.length > 0 && (
        <details>
          <summary>Order and rollback</summary>
          <ul className="schedule">
            {rollout.schedule.map((step, index) => (
              <li key={index}>{step}</li>
            ))}
          </ul>
        </details>
      )}
    </Card>
  )
}
