import { rolloutTitle } from '../../model/rollout'
import { Loaded } from '../../ui/Loaded'
import { RolloutActions } from '../rollouts/RolloutActions'
import { RolloutStatus } from '../rollouts/RolloutStatus'
import { useRollout } from '../rollouts/useRollout'
import { OverlayRollout } from './OverlayRollout'

/** The rollout of an overlay or a secret, on that object's own page. */
export function LastRollout({ id }: { id: string }) {
  return (
    <Loaded query={useRollout(id)}>
      {(rollout) => (
        <>
          <div className="row between">
            <div className="row">
              <h2>Rollout of {rolloutTitle(rollout)}</h2>
              <RolloutStatus rollout={rollout} />
            </div>
            <div className="row">
              <RolloutActions rollout={rollout} />
            </div>
          </div>
          <OverlayRollout rollout={rollout} />
        </>
      )}
    </Loaded>
  )
}
