import type { Agent } from '../gen/muster/v1/agents_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { ReasonKind as Kind, type Reason, type Verdict } from '../gen/muster/v1/types_pb'
import { capitalize } from './format'

function describeLocated({ role, wave, message }: Reason): string {
  return `${role && (wave > 0n ? `Wave ${wave} of ${role}: ` : `Role ${role}: `)}${message}`
}

export const describeVerdict = (verdict: Verdict | undefined) => verdict?.why?.message ?? verdict?.reason ?? ''

export const describeCause = ({ causes }: Rollout) => causes.map(describeLocated).join('. ')

export const describeWaiting = ({ why, message }: Rollout['waitingReasons'][number]) =>
  why ? describeLocated(why) : message

/** The server repeats the problems of the delivery status as these conditions. */
const OF_DELIVERY = [Kind.LOSING_DATA, Kind.BACKLOGGED, Kind.SOURCE_STOPPED]

const describeCondition = ({ message }: Reason) => capitalize(message)

export function describeConditions({ conditionReasons, deliveryStatus }: Agent): string[] {
  const problems = deliveryStatus?.problems ?? []
  const others = conditionReasons.filter(({ kind }) => !OF_DELIVERY.includes(kind))
  return [...problems.map(({ summary }) => capitalize(summary)), ...others.map(describeCondition)]
}
