import { useReadsFleet } from '../../api/caller'
import { usePreview } from '../../components/usePreview'
import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { ReasonKind, type Reason } from '../../gen/muster/v1/types_pb'
import { takesAnswers } from '../../model/rollout'
import { paths } from '../../paths'
import { Button, LinkButton } from '../../ui/Button'
import { Answer } from './RoleWaves'
import { Promote, VerbAction } from './RolloutActions'

/** The buttons that resolve a reason, or lead to the page that does. */
export function ReasonActions({ rollout, reason: { kind, name } }: { rollout: Rollout; reason: Reason }) {
  const { id, family } = rollout
  const readsFleet = useReadsFleet()
  const agents = !rollout.overlay && <LinkButton to={paths.agents({ rollout: id })}>Show agents</LinkButton>
  const rollBack = <VerbAction rollout={rollout} verb="rollback" label={rollout.back ? 'Roll back now' : 'Undo now'} />
  const resume = <VerbAction rollout={rollout} verb="resume" label="Resume now" />
  switch (kind) {
    case ReasonKind.MANUAL_APPROVAL:
      return (
        takesAnswers(rollout) &&
        [false, true].map((fail) => <Answer key={String(fail)} rollout={rollout} check={name} fail={fail} named />)
      )
    case ReasonKind.PROMOTION:
      return (
        takesAnswers(rollout) && (
          <>
            <Promote rollout={rollout} />
            {rollBack}
          </>
        )
      )
    case ReasonKind.DIFFERENCE:
    case ReasonKind.UNEXPLAINED:
      return (
        takesAnswers(rollout) &&
        !rollout.parent && (
          <>
            <Promote rollout={rollout} accepts />
            {rollBack}
          </>
        )
      )
    case ReasonKind.DECISION:
    case ReasonKind.NOT_STARTED:
      return (
        <>
          {resume}
          {rollBack}
        </>
      )
    case ReasonKind.ROLLBACK_HALTED:
      return resume
    case ReasonKind.FAILURES_REMAIN:
    case ReasonKind.TOO_FEW_CONVERGED:
    case ReasonKind.LEFT_UNTESTED:
    case ReasonKind.UNDELIVERED:
      return (
        <>
          {agents}
          {rollBack}
        </>
      )
    case ReasonKind.NO_AGENTS:
    case ReasonKind.LACKS_OVERLAY:
      return rollBack
    case ReasonKind.UNTESTABLE:
    case ReasonKind.REFILL:
    case ReasonKind.REGION_SKIPPED:
      return !rollout.parent && !rollout.overlay && <Restart rollout={rollout} />
    case ReasonKind.ROLE_BEHIND:
    case ReasonKind.TOO_MANY_UNREACHABLE:
    case ReasonKind.OUTAGE:
    case ReasonKind.BACKLOG:
      return agents
    case ReasonKind.MASKING:
      return <LinkButton to={paths.overlay(name)}>Show the overlay</LinkButton>
    case ReasonKind.FREEZE:
      return <LinkButton to="/freezes">Show freezes</LinkButton>
    case ReasonKind.QUOTA:
    case ReasonKind.STALLED:
      return readsFleet && <LinkButton to="/plans">Show the budget</LinkButton>
    case ReasonKind.STATUS_UNAVAILABLE:
    case ReasonKind.UNSUPPORTED:
      return readsFleet && <LinkButton to="/cluster">Show the cluster</LinkButton>
    case ReasonKind.TELEMETRY_OFF:
      return !rollout.overlay && <LinkButton to={paths.editFamily(family)}>Edit the family</LinkButton>
    default:
      return null
  }
}

function Restart({ rollout: { family, to, plan, back } }: { rollout: Rollout }) {
  const preview = usePreview()
  return (
    <Button
      disabledReason={preview.busyReason}
      onClick={() => preview.open({ family, revision: to, plan, back, supersede: 'restart' })}
    >
      Pick other agents
    </Button>
  )
}
