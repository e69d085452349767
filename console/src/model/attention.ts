import type { FleetSummary } from '../gen/muster/v1/agents_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { RolloutState, WaitingKind } from '../gen/muster/v1/types_pb'
import { paths } from '../paths'
import { plural } from './format'
import { revisionOf } from './overlay'
import { describeCause, describeWaiting } from './reasons'
import { needsOperator } from './rollout'
import { agentStatus, rolloutStatus, type Tone } from './status'

export interface AttentionItem {
  tone: Tone
  title: string
  detail: string
  to: string
}

/** What to do about each condition that does not clear by itself, by its filter in the API. */
const ADVICE = new Map([
  ['owner changing', 'Restore the labels, or resolve the owner.'],
  ['ambiguous role', 'Two roles match. Change the labels or a selector.'],
  ['conflict', 'Changed since the restored backup.'],
  ['duplicate uid', 'Several hosts share a uid and receive no configs.'],
  ['lacks components', 'The collector build cannot run the config.'],
  ['left behind', 'On an old config until the next rollout.'],
  ['restart loop', 'The collector keeps restarting.'],
])

/** What will not resolve without an operator, most urgent first. */
export function attentionItems(
  fleet: FleetSummary,
  open: Rollout[],
  unreviewed: Rollout[],
  clusterWaits: string[],
): AttentionItem[] {
  const items: AttentionItem[] = clusterWaits
    .slice(0, 1)
    .map((detail) => ({ tone: 'bad', title: 'The cluster is degraded', detail, to: '/cluster' }))
  for (const rollout of open.filter(needsOperator)) {
    const running = rollout.rolloutState === RolloutState.RUNNING
    const waiting = rollout.waitingReasons
      .filter(({ kind }) => kind === WaitingKind.OPERATOR)
      .map(describeWaiting)
      .join('. ')
    const isStopped = [RolloutState.PAUSED, RolloutState.HALTED].includes(rollout.rolloutState)
    items.push({
      tone: rollout.rolloutState === RolloutState.HALTED ? 'bad' : 'warn',
      title: `${rollout.family} ${revisionOf(rollout.family, rollout.to)} is ${running ? 'waiting for an operator' : rolloutStatus(rollout.rolloutState).label}`,
      detail: (!isStopped && waiting) || describeCause(rollout),
      to: paths.rollout(rollout.id),
    })
  }
  for (const { id, debt } of unreviewed) {
    items.push({
      tone: 'warn',
      title: `${id} skipped its approvals and needs a review`,
      detail: debt?.reason ?? '',
      to: paths.rollout(id),
    })
  }
  for (const { state, filter, agents } of fleet.states) {
    const { label, tone } = agentStatus(state)
    if (tone !== 'bad' || agents === 0n) continue
    items.push({
      tone,
      title: `${plural(agents, 'agent')}: ${label}`,
      detail: 'Fix the cause, then retry or roll out a new revision.',
      to: paths.agents({ state: filter }),
    })
  }
  if (fleet.connected > fleet.healthy) {
    items.push({
      tone: 'warn',
      title: `${plural(fleet.connected - fleet.healthy, 'connected agent')}: unhealthy`,
      detail: 'Telemetry may not be flowing.',
      to: paths.agents({ state: 'unhealthy' }),
    })
  }
  for (const { filter, agents } of fleet.conditions) {
    const detail = ADVICE.get(filter)
    if (detail && agents > 0n)
      items.push({
        tone: 'warn',
        title: `${plural(agents, 'agent')}: ${filter}`,
        detail,
        to: paths.agents({ state: filter }),
      })
  }
  return items.sort((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
}
