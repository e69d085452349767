import { Link, useParams } from 'react-router'
import { FamilyLink, RevisionLink, RolloutLink } from '../../components/links'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { RolloutState } from '../../gen/muster/v1/types_pb'
import { count, duration, percent, plural } from '../../model/format'
import { onStopLabel } from '../../model/plan'
import { buckets, done, isOpen, rolloutTitle } from '../../model/rollout'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { Legend, Meter } from '../../ui/Meter'
import { Notice } from '../../ui/Notice'
import { Card, Facts, Page } from '../../ui/Page'
import { Time } from '../../ui/Time'
import { OverlayRollout } from '../overlays/OverlayRollout'
import { Certificate } from './Certificate'
import { ConvergenceChart } from './ConvergenceChart'
import { RevisionCosts } from './RevisionCosts'
import { RoleWaves } from './RoleWaves'
import { RolloutActions } from './RolloutActions'
import { RolloutNotices } from './RolloutNotices'
import { RolloutStatus } from './RolloutStatus'
import { useRollout } from './useRollout'

export default function RolloutPage() {
  const { id = '' } = useParams()
  const query = useRollout(id)
  const { data } = query
  return (
    <Page
      title={data ? rolloutTitle(data) : id}
      parent={{ label: 'Rollouts', to: '/rollouts' }}
      status={<RolloutStatus rollout={data} />}
      description={data?.overlay && <Link to={paths.family(data.family, { revision: data.to })}>Show the overlay</Link>}
      actions={data && <RolloutActions rollout={data} />}
    >
      <Loaded query={query}>
        {(rollout) =>
          rollout.overlay ? (
            <OverlayRollout rollout={rollout} />
          ) : (
            <>
              {rollout.parent && (
                <Notice tone="info">
                  Part of the overlay rollout <RolloutLink id={rollout.parent} />. Pause, resume or roll it back there.
                </Notice>
              )}
              <RolloutNotices rollout={rollout} />
              <div className="with-aside wide">
                <div className="stack">
                  <Progress rollout={rollout} />
                  {rollout.roles.map((role) => (
                    <RoleWaves key={role.role} rollout={rollout} role={role} />
                  ))}
                  <RevisionCosts rollout={rollout} />
                  {rollout.rolloutState === RolloutState.COMPLETED && <Certificate rollout={rollout.id} />}
                </div>
                <div className="stack">
                  <ConvergenceChart rollout={rollout} />
                  <Details rollout={rollout} />
                </div>
              </div>
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

function Progress({ rollout }: { rollout: Rollout }) {
  const { id, total } = rollout
  const members = total?.members ?? 0n
  const segments = buckets(total, isOpen(rollout)).map((segment) => ({
    ...segment,
    to: paths.agents({ rollout: id, bucket: segment.bucket }),
  }))
  return (
    <section className="card card-body progress" aria-label="Progress">
      <div className="row between">
        <span>
          <b className="figure">{percent(done(total), members)}</b>{' '}
          <span className="muted">converged or unchanged</span>
        </span>
        <Link to={paths.agents({ rollout: id })}>{plural(members, 'member')}</Link>
      </div>
      <Meter segments={segments} />
      <Legend segments={segments} />
    </section>
  )
}

function Details({ rollout }: { rollout: Rollout }) {
  const { id, family, from, to, startedMs, endedMs, debt } = rollout
  return (
    <Card
      title="Details"
      aside={
        <>
          {from > 0n && <Link to={paths.family(family, { tab: 'changes', from, revision: to })}>Diff</Link>}
          <Link to={paths.audit({ object: `rollout/${id}` })}>Audit events</Link>
        </>
      }
    >
      <Facts
        facts={{
          ID: <code>{id}</code>,
          Family: <FamilyLink name={family} />,
          Revision: (
            <>
              {rollout.back && 'Back to '}
              <RevisionLink family={family} number={to} />
            </>
          ),
          Plan: rollout.plan,
          By: rollout.actor,
          Created: <Time ms={rollout.createdMs} />,
          Ended: endedMs > 0n && <Time ms={endedMs} />,
          Duration: startedMs > 0n && endedMs > startedMs && duration(endedMs - startedMs),
          'If a gate fails': onStopLabel(rollout.stopAction),
          Replaces: rollout.supersedes && <RolloutLink id={rollout.supersedes} />,
          Absent: rollout.absent > 0n && (
            <Link to={paths.agents({ rollout: id, bucket: 'absent' })}>{count(rollout.absent)}</Link>
          ),
          'Late joiners': rollout.late > 0n && count(rollout.late),
          'Left behind': rollout.leftBehind > 0n && (
            <Link to={paths.agents({ family, state: 'left behind' })}>{count(rollout.leftBehind)}</Link>
          ),
          Review: debt?.reviewedBy && `${debt.reviewedBy}: ${debt.note}`,
        }}
      />
      <details>
        <summary>Order and rollback</summary>
        <ul className="schedule">
          {rollout.schedule.map((step, index) => (
            <li key={index}>{step}</li>
          ))}
        </ul>
      </details>
    </Card>
  )
}
