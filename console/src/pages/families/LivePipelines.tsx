import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { fleetPoll, POLL, useApi } from '../../api/query'
import { RevisionLink } from '../../components/links'
import { Unreadable } from '../../components/Unreadable'
import type { Family, Revision, Role } from '../../gen/muster/v1/families_pb'
import { revision as revisionLabel } from '../../model/format'
import { headline } from '../../model/leaks'
import { isTroubled } from '../../model/livePipeline'
import { paths } from '../../paths'
import { Dot } from '../../ui/Badge'
import { Notice } from '../../ui/Notice'
import { useProposal } from '../recipes/useProposal'
import { RolloutNotices } from '../rollouts/RolloutNotices'
import { RolePicture } from './RolePicture'

/** A revision never changes its roles, so one read is enough. 0 reads none. */
function useRevision({ name }: Family, revision: bigint) {
  return useApi(rpc.getFamily, { name, revision }, { poll: POLL.never, enabled: revision > 0n }).data?.revision
}

/** Gateways are rolled out first, and get the records last. */
const inFlowOrder = (roles: Role[]) => (roles.some(({ after }) => after.length > 0) ? roles.toReversed() : [...roles])

/**
 * The picture of each role, those in trouble first. A revision that is being rolled out, or is saved and waits for
 * that, is drawn over the stable one. Any other is drawn alone, and without rates.
 */
export function LivePipelines({ family, shown }: { family: Family; shown: Revision }) {
  const { name, stable, target, latest } = family
  const running = target || stable

  const drawn = useRevision(family, shown.number === stable && running !== stable ? running : 0n) ?? shown
  const isLive = running > 0n && [running, stable, latest].includes(drawn.number)
  const before = useRevision(family, isLive && drawn.number !== stable ? stable : 0n)
  const isRunning = drawn.number === running

  const live = useApi(rpc.getPipeline, { family: name }, { poll: fleetPoll(family.owned), enabled: isLive })
  const pieces = useApi(rpc.listPieces, { family: name, revision: drawn.number }, { poll: POLL.never })
  const error = (isLive ? live.error : null) ?? pieces.error

  const liveRole = ({ name: role }: Role) => (isLive ? live.data?.roles.find((it) => it.name === role) : undefined)
  const roles = inFlowOrder(drawn.roles).sort(
    (a, b) => Number(isTroubled(liveRole(b))) - Number(isTroubled(liveRole(a))),
  )

  // Saving a change redraws the picture, and the dialog must outlive that.
  const { propose, dialog } = useProposal()

  return (
    <>
      {family.rollout && <OpenRollout id={family.rollout} />}
      {error && (
        <Notice tone="warn" title="Could not load the rates and sources">
          {errorMessage(error)}
        </Notice>
      )}
      {isLive && <Unreadable partitions={live.data?.unreadable} items="rates" />}
      {running > 0n && !isRunning && (
        <p className="muted">
          {before && `The marks show what ${revisionLabel(drawn.number)} changes. `}
          The agents run <RevisionLink family={name} number={running} />. Open it to add or remove a source, filter or
          backend.
        </p>
      )}
      {roles.map((role) => (
        <RolePicture
          key={role.name}
          family={family}
          revision={drawn}
          role={role}
          before={before}
          live={liveRole(role)}
          pieces={pieces.data?.pieces.filter((piece) => piece.role === role.name) ?? []}
          propose={isRunning ? propose : undefined}
        />
      ))}
      {isLive && (before ?? drawn).overlays.length > 0 && <Masking family={name} />}
      {dialog}
    </>
  )
}

/** What the rollout waits for, and the question of its gate, with the buttons that answer it. */
function OpenRollout({ id }: { id: string }) {
  const rollout = useApi(rpc.getRollout, { id }).data
  return rollout && <RolloutNotices rollout={rollout} />
}

function Masking({ family }: { family: string }) {
  const overlays = useApi(rpc.getLeaks, { family, limit: 1 }, { poll: POLL.slow }).data?.overlays ?? []
  return overlays.map((overlay) => (
    <p key={overlay.name}>
      <Dot tone={headline(overlay).tone} label={`Overlay ${overlay.name}`} />
      {'. '}
      <Link to={paths.leaks({ family })}>{headline(overlay).label}</Link>
    </p>
  ))
}
