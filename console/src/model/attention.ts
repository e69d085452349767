import type { FleetSummary } from '../gen/muster/v1/agents_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { RolloutState, WaitingKind } from '../gen/muster/v1/types_pb'
import { paths } from '../paths'
import { plural, revision, sum } from './format'
import { describeCause, describeWaiting } from './reasons'
import { needsOperator } from './rollout'
import { agentStatus, filterLabel, rolloutStatus, type Tone } from './status'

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
  ['backlog', 'Records wait in a queue. Check the backend.'],
  ['conflict', 'Changed since the restored backup.'],
  ['duplicate uid', 'Several hosts share a uid and receive no configs.'],
  ['exports nothing', 'The config has no exporter in use. Undo the last change, or roll out one that exports.'],
  ['lacks components', 'The collector build cannot run the config.'],
  ['left behind', 'On an old config until the next rollout.'],
  ['losing data', 'Records were lost in the last 5 minutes, or an exporter is stalled.'],
  ['restart loop', 'The collector keeps restarting.'],
  ['source stopped', 'A steady source has fallen silent. Check that the collector can still read it.'],
  ['tied', 'Two families select it with the same precedence. Raise one, or narrow a selector.'],
  ['token not accepted', 'Gets no config. Open the agent to accept its token.'],
])

/** An agent that has failed and is unhealthy is one problem, so it counts only as failed. */
function agentItems(fleet: FleetSummary, unhealthyFailing: bigint): AttentionItem[] {
  const items: AttentionItem[] = []
  const failing = sum(fleet.states.filter(({ state }) => agentStatus(state).tone === 'bad').map(({ agents }) => agents))
  // The two counts come from separate calls.
  const both = unhealthyFailing < failing ? unhealthyFailing : failing
  if (failing > 0n) {
    const health = both > 0n ? `${plural(both, 'of them is', 'of them are')} unhealthy. ` : ''
    items.push({
      tone: 'bad',
      title: `${plural(failing, 'agent has', 'agents have')} failed`,
      detail: `${health}Fix the cause, then retry or roll out a new revision.`,
      to: paths.agents({ state: 'failing' }),
    })
  }
  const others = fleet.connected - fleet.healthy - both
  if (others > 0n) {
    const other = both > 0n ? 'other ' : ''
    items.push({
      tone: 'bad',
      title: `${plural(others, `${other}agent is`, `${other}agents are`)} unhealthy`,
      detail: 'Telemetry may not be flowing.',
      to: paths.agents({ state: 'unhealthy' }),
    })
  }
  return items
}

/** For a rollout that needs an operator. */
function rolloutItem(rollout: Rollout): AttentionItem {
  const running = rollout.rolloutState === RolloutState.RUNNING
  const waiting = rollout.waitingReasons
    .filter(({ kind }) => kind === WaitingKind.OPERATOR)
    .map(describeWaiting)
    .join('. ')
  const isStopped = [RolloutState.PAUSED, RolloutState.HALTED].includes(rollout.rolloutState)
  return {
    tone: rollout.rolloutState === RolloutState.HALTED ? 'bad' : 'warn',
    title: `${rollout.family} ${revision(rollout.to)} is ${running ? 'waiting for an operator' : rolloutStatus(rollout.rolloutState).label}`,
    detail: (!isStopped && waiting) || describeCause(rollout),
    to: paths.rollout(rollout.id),
  }
}

interface ConditionCount {
  filter: string
  agents: bigint
}

const conditionItems = (conditions: ConditionCount[]) =>
  conditions.flatMap(({ filter, agents }): AttentionItem[] => {
    const detail = ADVICE.get(filter)
    if (!detail || agents === 0n) return []
    const tone = filter === 'losing data' || filter === 'exports nothing' ? 'bad' : 'warn'
    return [
      {
        tone,
        title: `${plural(agents, 'agent')}: ${filterLabel(filter)}`,
        detail,
        to: paths.agents({ state: filter }),
      },
    ]
  })

interface Observations {
  open: Rollout[]
  unreviewed?: Rollout[]
  clusterWaits?: string[]
  clusterWarnings?: string[]
  /** Connected agents whose config has failed and that are unhealthy. */
  unhealthyFailing?: bigint
  missing?: bigint
  outliers?: bigint
}

/** What will not resolve without an operator, most urgent first. */
export function attentionItems(
  fleet: FleetSummary,
  {
    open,
    unreviewed = [],
    clusterWaits = [],
    clusterWarnings = [],
    unhealthyFailing = 0n,
    missing = 0n,
    outliers = 0n,
  }: Observations,
): AttentionItem[] {
  const items: AttentionItem[] = clusterWaits
    .slice(0, 1)
    .map((detail) => ({ tone: 'bad', title: 'The cluster is degraded', detail, to: '/cluster' }))
  for (const detail of clusterWarnings.slice(0, 1))
    items.push({ tone: 'warn', title: 'The cluster needs attention', detail, to: '/cluster' })
  items.push(...open.filter(needsOperator).map(rolloutItem))
  for (const { id, debt } of unreviewed) {
    items.push({
      tone: 'warn',
      title: `${id} skipped its approvals and needs a review`,
      detail: debt?.reason ?? '',
      to: paths.rollout(id),
    })
  }
  items.push(...agentItems(fleet, unhealthyFailing))
  items.push(...conditionItems(fleet.conditions))
  if (missing > 0n) {
    items.push({
      tone: 'warn',
      title: `${plural(missing, 'expected collector is', 'expected collectors are')} missing`,
      detail: 'Connect a collector, or correct the expectation.',
      to: '/coverage?kind=missing',
    })
  }
  if (outliers > 0n) {
    items.push({
      tone: 'warn',
      title: plural(outliers, 'usage outlier'),
      detail: 'Far from the other collectors with the same config.',
      to: paths.usage({ view: 'outliers' }),
    })
  }
  return items.sort((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
}
