import type { RevisionCost, Rollout } from '../../gen/muster/v1/rollouts_pb'
import { plural, revision } from '../../model/format'
import { ACCEPTED, change, CPU, FAILED, isBad, MEMORY, QUEUE, SENT, type Quantity } from '../../model/usage'
import { Card } from '../../ui/Page'
import { Stat } from '../../ui/Stat'

const QUANTITIES = [CPU, MEMORY, ACCEPTED, SENT, FAILED, QUEUE]

/** What each role's collectors use before and after the revision. Nothing without own metrics. */
export function RevisionCosts({ rollout }: { rollout: Rollout }) {
  return rollout.roles.map(
    ({ role, cost }) =>
      cost && (
        <Card key={role} title={`Cost per collector, role ${role}`} aside={basis(cost, rollout.to)} flush>
          <div className="stats">
            {QUANTITIES.map((quantity) => (
              <Stat key={quantity.label} label={quantity.label} {...reading(quantity, cost)} />
            ))}
          </div>
        </Card>
      ),
  )
}

function basis({ agents, before, after }: RevisionCost, to: bigint): string {
  if (!after) return 'No samples since the update'
  return `Mean of ${plural(agents, 'agent')} on ${revision(to)}${before ? '' : '; no metrics from before'}`
}

function reading(quantity: Quantity, { before, after }: RevisionCost) {
  const { value, format } = quantity
  const difference = before && after && change(value(before), value(after))
  return {
    value: after ? format(value(after)) : '–',
    tone: after && isBad(quantity, value(after)) ? ('bad' as const) : undefined,
    note: before && `was ${format(value(before))}${difference ? `\n${difference}` : ''}`,
  }
}
