import type { Agent } from '../gen/muster/v1/agents_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { ReasonKind as Kind, type Reason, type Verdict } from '../gen/muster/v1/types_pb'
import { capitalize } from './format'

function describeLocated({ role, wave, message }: Reason): string {
  return `${role && (wave > 0n ? `Wave ${wave} of ${role}: ` : `Role ${role}: `)}${message}`
}

export const describeVerdict = (verdict: Verdict | undefined) => verdict?.why?.message ?? verdict?.reason ?? ''

export const describeCause = ({ causes, cause }: Rollout) => causes.map(describeLocated).join('. ') || cause

export const describeWaiting = ({ why, message }: Rollout['waitingReasons'][number]) =>
  why ? describeLocated(why) : message

/** The server repeats the problems of the delivery status as these conditions. */
const OF_DELIVERY = [Kind.LOSING_DATA, Kind.BACKLOGGED, Kind.SOURCE_STOPPED]

const describeCondition = ({ message }: Reason) => capitalize(message)

/** During an upgrade, a node of an older release contributes only text, and no delivery status. */
export function describeConditions({ conditions, conditionReasons, deliveryStatus }: Agent): string[] {
  if (conditionReasons.length !== conditions.length) return conditions
  if (!deliveryStatus) return conditionReasons.map(describeCondition)

  const others = conditionReasons.filter(({ kind }) => !OF_DELIVERY.includes(kind))
  return [...deliveryStatus.problems.map(({ summary }) => capitalize(summary)), ...others.map(describeCondition)]
}
