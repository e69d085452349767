import type { Rollout } from '../../gen/muster/v1/rollouts_pb'
import { describeDifferences, describeLoss } from '../../model/delivery'
import { Dot } from '../../ui/Badge'
import { Notice } from '../../ui/Notice'
import { Card } from '../../ui/Page'

/** What was lost during a rollout, and how it changed the flow of records. */
export function Delivery({ rollout }: { rollout: Rollout }) {
  const loss = rollout.queueLoss && describeLoss(rollout.queueLoss)
  const differences = describeDifferences(rollout)
  return (
    <>
      {loss && <Notice tone={loss.tone}>{loss.label}</Notice>}
      {differences.length > 0 && (
        <Card title="Effect on the data" flush>
          <ul className="list">
            {differences.map((difference, index) => (
              <li key={index} className="item">
                <Dot {...difference} />
              </li>
            ))}
          </ul>
        </Card>
      )}
    </>
  )
}
