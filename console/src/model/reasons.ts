import type { Agent } from '../gen/muster/v1/agents_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { MemberStatus, ReasonKind as Kind, type Reason, type Verdict } from '../gen/muster/v1/types_pb'
import { capitalize, count, duration, plural, revision, timestamp } from './format'

const agents = (number: bigint) => plural(number, 'agent')
const families = (number: bigint) => plural(number, 'family', 'families')
const are = (number: bigint) => plural(number, 'agent is', 'agents are')
const aside = (detail: string) => detail && ` (${detail})`
/** Rounds up to seconds, so that a countdown never shows 0 while it runs. */
const time = (ms: bigint) => duration(Math.ceil(Number(ms) / 1000) * 1000)

/** A failure is worded as what the agents did, any other status as what they are. */
const STATUSES: Record<Exclude<MemberStatus, MemberStatus.UNSPECIFIED>, string> = {
  [MemberStatus.REJECTED]: 'rejected the new config',
  [MemberStatus.CRASHED]: 'crashed with the new config',
  [MemberStatus.ROLLED_BACK_BY_AGENT]: 'failed with the new config and reverted it',
  [MemberStatus.UNHEALTHY]: 'became unhealthy with the new config',
  [MemberStatus.NO_ANSWER]: 'did not confirm the new config in time',
  [MemberStatus.VANISHED]: 'stopped responding after the update',
  [MemberStatus.FLOW_LOST]: 'stopped sending data after the update',
  [MemberStatus.WAS_UNHEALTHY]: 'unhealthy since before the update',
  [MemberStatus.NOT_REACHED]: 'unreachable',
  [MemberStatus.UNVERIFIABLE]: 'not reporting a config status',
  [MemberStatus.LEFT]: 'shut down',
  [MemberStatus.DELETED]: 'deleted',
  [MemberStatus.REFUSED]: 'refusing the config after an earlier failure',
  [MemberStatus.EXCLUDED]: 'excluded',
  [MemberStatus.RETURNED]: 'rolled back',
  [MemberStatus.PINNED]: 'pinned to another revision',
  [MemberStatus.DRIFTED]: 'running another config or version than the one sent',
}

function rollbackFinished({ agents: returned, unreachable, failed }: Reason): string {
  const sentences = [
    returned > 0n && `${are(returned)} on the previous config again`,
    unreachable > 0n && `${are(unreachable)} offline and will be rolled back on reconnecting`,
    failed > 0n && `${agents(failed)} failed to roll back`,
  ]
  return sentences.filter(Boolean).join('. ') || 'No agent is left to roll back'
}

function completed({ agents: done, total, revision: number }: Reason): string {
  if (total === 0n) return `No agent needed ${revision(number)}`
  const share = done < total ? `${count(done)} of ` : total > 1n ? 'All ' : ''
  return `${share}${plural(total, 'agent runs', 'agents run')} ${revision(number)}`
}

/** A new kind in the API does not compile until it has a sentence here. */
const SENTENCES: Record<Exclude<Kind, Kind.UNSPECIFIED>, (reason: Reason, status: string) => string> = {
  [Kind.EARLIER_ROLE]: (r) => `Waiting for role ${r.name} to finish first`,
  [Kind.EARLIER_WAVE]: (r) => `Waiting for wave ${r.earlierWave} of role ${r.name} to pass first`,
  [Kind.ROLE_BEHIND]: (r, status) => `Role ${r.name} must be updated first, but ${are(r.agents)} ${status}`,
  [Kind.FREEZE]: (r) =>
    `Blocked by freeze \`${r.name}\`${aside(r.detail)}${r.family && ` on family ${r.family}`} until ${timestamp(r.untilMs)}`,
  [Kind.SOAK]: (r) => `Watching the updated agents for another ${time(r.durationMs)}`,
  [Kind.CONVERGING]: (r) =>
    `Waiting for ${agents(r.agents)} to run the new config (${count(r.done)} done, ${count(r.needed)} needed)`,
  [Kind.QUOTA]: (r) => `${are(r.agents)} queued, because the budget or the plan allows no more updates at once`,
  [Kind.STALLED]: (r) => `${are(r.agents)} stuck updating. Unhealthy agents may be using up the budget`,
  [Kind.TOO_FEW_CONVERGED]: (r) =>
    `${are(r.done)} on the new config, but the wave needs ${count(r.needed)} and no more are updating`,
  [Kind.TOO_FEW_HEALTHY]: (r) => `${are(r.done)} healthy with the new config, but the wave needs ${count(r.needed)}`,
  [Kind.UNREACHABLE]: (r) => `Waiting up to ${time(r.durationMs)} for ${agents(r.agents)} to reconnect`,
  [Kind.TOO_MANY_UNREACHABLE]: (r) =>
    `${are(r.agents)} unreachable, and the plan allows ${count(r.limit)}. Wait, or forget agents that are gone for good`,
  [Kind.UNTESTABLE]: (r, status) => `No agent can test the new config, because ${are(r.agents)} ${status}`,
  [Kind.REFILL]: (r) =>
    `${agents(r.agents)} shut down, and no other in this wave can test the new config. The rollout goes on when a replacement connects`,
  [Kind.LEFT_UNTESTED]: (r) =>
    `${agents(r.agents)} shut down soon after the update. Connect a replacement, or halt and resume to accept the loss`,
  [Kind.NO_AGENTS]: () =>
    'All agents of the role shut down before the update. Waiting for the next one, or halt and resume to accept the config untested',
  [Kind.LACKS_OVERLAY]: (r) =>
    `The revision lacks overlay ${r.name}, which family ${r.family} has, so it cannot take that family’s agents`,
  [Kind.REPLACEMENT]: () => 'Some agents may have been replaced. Waiting for them or their replacements to check in',
  [Kind.REMAINDER]: (r) =>
    `All waves passed. Waiting for the last ${agents(r.agents)} to update${r.failed > 0n ? ` (${count(r.failed)} more failed)` : ''}`,
  [Kind.FAILURES_REMAIN]: (r) =>
    `All waves passed, but ${agents(r.failed)} failed. Retry, or halt and resume to accept the failure`,
  [Kind.ROLLBACK]: (r) => `Waiting for ${agents(r.agents)} to return to the previous config`,
  [Kind.OUTAGE]: (r) =>
    `${agents(r.agents)} stopped responding after the update, but so did ${count(r.peers)} of ${count(r.total)} other agents. The rollout waits for this outage to end`,
  [Kind.OVERLOADED]: () => 'Muster is overloaded. The rollout continues when it has caught up',
  [Kind.STATUS_UNAVAILABLE]: () => 'Muster cannot read the current status of some agents, and keeps trying',
  [Kind.REGION_UNAVAILABLE]: (r) => `Waiting for unavailable regions (${r.name.replaceAll(',', ', ')})`,
  [Kind.REGION_SKIPPED]: () => 'All its agents are in a skipped region',
  [Kind.METRICS]: (r) => `Waiting for metrics from ${agents(r.agents)}`,
  [Kind.TELEMETRY_OFF]: (r) => `The ${r.name} check needs \`telemetry: true\` in the family`,
  [Kind.SHARED_REGRESSION]: (r) =>
    `Data flow got worse on ${agents(r.agents)} after the update, but also on ${count(r.peers)} of ${count(r.total)} other agents. The rollout waits, as the config may not be the cause`,
  [Kind.BACKLOG]: (r) =>
    `Waiting up to ${time(r.durationMs)} for ${agents(r.agents)} to send a backlog, which a restart would drop`,
  [Kind.UNDELIVERED]: (r) =>
    `${are(r.agents)} not delivering all data since the update. Wait, roll back, or halt and resume to accept that`,
  [Kind.DIFFERENCE]: (r) => `${r.detail}. Accept that, or undo the change`,
  [Kind.CHECK_PENDING]: (r) =>
    `Waiting for a result from check ${r.name}${r.durationMs > 0n ? ` (the last is ${time(r.durationMs)} old)` : ''}`,
  [Kind.CHECK_INCONCLUSIVE]: (r) => `Check ${r.name} is undecided and will be retried${aside(r.detail)}`,
  [Kind.UNSUPPORTED]: (r) => `This version of Muster cannot read ${r.name}. Upgrade every node`,
  [Kind.CANARY]: (r) => `Waiting for the canary to pass in role ${r.name}`,
  [Kind.PROMOTION]: () => 'Waiting for you to promote it',
  [Kind.MANUAL_APPROVAL]: (r) => `Needs approval from ${r.name}`,
  [Kind.APPROVALS]: (r) =>
    `Has ${count(r.done)} of ${plural(r.needed, 'approval')}${r.voided > 0n ? ` (${count(r.voided)} voided by a change to the revision or plan)` : ''}`,
  [Kind.DECISION]: () => 'No more agents are updated until you resume or roll back',
  [Kind.TOO_LARGE]: () =>
    'The next step is too large to store. Roll back and split the family, or finish upgrading the nodes',
  [Kind.ROLLBACK_HALTED]: () => 'The rollback is halted until you resume it',
  [Kind.NOT_STARTED]: () => 'No agent has been updated. Resume the rollout, or roll back to cancel it',
  [Kind.FAMILIES]: (r) => `${count(r.done)} of ${families(r.needed)} done`,

  [Kind.FAILURES]: (r, status) =>
    `${agents(r.failed)} ${r.agents < r.failed ? `failed, of which ${count(r.agents)} ` : ''}${status}`,
  [Kind.INSTALL_FAILED]: (r) => `${agents(r.agents)} could not ${r.detail} the new collector`,
  [Kind.RESTART_LOOP]: (r) => `${agents(r.agents)} kept restarting with the new config`,
  [Kind.FLOW_REGRESSION]: (r) => r.detail || `The flow check failed on ${agents(r.agents)}`,
  [Kind.RESOURCE_REGRESSION]: (r) =>
    `CPU or memory use grew on ${count(r.agents)} of ${plural(r.total, 'sampled agent')}`,
  [Kind.CHECK_FAILED]: (r) => `Check ${r.name} failed${aside(r.detail)}`,
  [Kind.APPROVAL_REFUSED]: (r) => `Approval from ${r.name} was refused by ${r.actor}${aside(r.detail)}`,
  [Kind.REPEATED_DEPARTURES]: (r) =>
    `${agents(r.agents)} in a row disappeared after the update, each the replacement of the last`,
  [Kind.EXCESS_DEPARTURES]: (r) =>
    `${agents(r.agents)} disappeared after the update, far more than among agents that were not updated`,
  [Kind.NOT_REPLACED]: (r) => `${agents(r.agents)} stopped responding after the update and were not replaced`,
  [Kind.REFILLS_EXHAUSTED]: (r) =>
    `Its agents kept disappearing after the update, although they were replaced ${plural(r.limit, 'time')}`,
  [Kind.STARTED]: (r) => `Started on ${agents(r.agents)}`,
  [Kind.NO_PROGRESS]: (r) => `Paused after ${time(r.durationMs)} without progress`,
  [Kind.DEADLINE_MISSED]: (r) => `Did not pass within its deadline of ${time(r.durationMs)}`,
  [Kind.UNEXPLAINED]: (r) => `${r.detail}. The change does not explain that`,
  [Kind.COMPLETED]: completed,
  [Kind.LEFT_OUT_BY_KEY]: (r) =>
    `${plural(r.agents, 'agent was', 'agents were')} left out by a variables key that changed or has no row. Restore the key, add a row, or accept the change of owner`,
  [Kind.ROLLBACK_FINISHED]: rollbackFinished,
  [Kind.RESTORED]: () => 'Restored from a backup',
  [Kind.CANARIES_LOST]: () => 'All its canaries were in an abandoned region',
  [Kind.REQUESTED]: (r) => `Requested by ${r.actor}`,
  [Kind.PAUSED]: (r) => `Paused by ${r.actor}${aside(r.detail)}`,
  [Kind.RESUMED]: (r) => `Resumed by ${r.actor}${aside(r.detail)}`,
  [Kind.HALTED]: (r) => `Halted by ${r.actor}${aside(r.detail)}`,
  [Kind.ROLLED_BACK]: (r) => `Rolled back by ${r.actor}${aside(r.detail)}`,
  [Kind.ABORTED]: (r) => `Cancelled by ${r.actor} before any agent was updated${aside(r.detail)}`,
  [Kind.SUPERSEDED]: (r) => `Replaced by rollout ${r.name} of ${revision(r.revision)}, which ${r.actor} started`,
  [Kind.FAMILY_STOPPED]: (r) => `Halted in family ${r.family}${r.detail && `. ${r.detail}`}`,
  [Kind.OVERLAY_STARTED]: (r) => `Started on ${families(r.total)}`,
  [Kind.OVERLAY_COMPLETED]: (r) => `Completed in ${count(r.done)} of ${families(r.total)}`,
  [Kind.OVERLAY_ROLLED_BACK]: (r) => `Rolled back in ${families(r.done)}`,

  [Kind.SHADOWED]: (r) => `Also matches family ${r.family}, but another has a higher precedence`,
  [Kind.OWNER_CHANGING]: (r) => `Owner changing, now claimed by ${r.family || 'no family'}`,
  [Kind.AMBIGUOUS_ROLE]: (r) => `Matches roles ${r.name} of ${r.family}`,
  [Kind.LATE]: (r) => `Joined while rollout ${r.name} was open`,
  [Kind.RELABELLED]: (r) => `No longer matches its role in rollout ${r.name}`,
  [Kind.LEFT_BEHIND]: (r) => `Left on an old config until the next rollout of ${r.family}`,
  [Kind.LACKS_COMPONENTS]: (r) => `Lacks ${r.detail}, which family ${r.family} needs`,
  [Kind.DUPLICATE_UID]: () => 'Shares its uid with another agent',
  [Kind.UNVERIFIABLE]: () => 'Reports no config status',
  [Kind.MANY_COLLECTORS]: () => 'An opamp-bridge with many collectors',
  [Kind.RESTARTING]: () => 'Its collector keeps restarting',
  [Kind.AWAITING_REPORT]: () => 'Gets no config after the restore until it has reported its full state',
  [Kind.CONFLICT]: (r) => `Runs config ${r.name}, which differs from the backup, until it is retried`,
  [Kind.EXCLUDED]: (r) => `Excluded from rollout ${r.name}${aside(r.detail)}`,
  [Kind.CONFIG_WITHHELD]: (r) => `Config withheld${aside(r.detail)}`,
  [Kind.LOCAL_CONFIG]: (r) => `The host's own config adds ${r.detail}`,
  [Kind.TOO_MANY_ATTRIBUTES]: (r) =>
    `Selectors cannot match ${plural(r.dropped, 'attribute')} beyond the first ${count(r.limit)}`,
  [Kind.UNVALIDATED_VERSION]: (r) => `Its collector version was not validated with ${revision(r.revision)}`,
  [Kind.UPGRADING]: (r) => `The package of collector ${r.name} is ${r.detail}`,
  [Kind.NOT_UPGRADED]: (r) => `Its role names collector ${r.name}, but ${r.detail}`,
  [Kind.LOSING_DATA]: (r) => capitalize(r.detail) || `Losing data at ${r.name || 'an exporter'}`,
  [Kind.BACKLOGGED]: (r) => capitalize(r.detail),
  [Kind.SOURCE_STOPPED]: (r) => capitalize(r.detail),
  [Kind.NO_COUNTS]: (r) => `Its own metrics do not arrive, so nothing checks its records for overlay ${r.name}`,
}

/** The server's sentence stands in for a reason of a newer release, and for text that an older one stored. */
export function describe(reason: Reason): string {
  const sentences: Partial<Record<Kind, (typeof SENTENCES)[Kind.SOAK]>> = SENTENCES
  const statuses: Partial<Record<MemberStatus, string>> = { ...STATUSES, [MemberStatus.UNSPECIFIED]: '' }
  const status = statuses[reason.status]
  return (status === undefined ? undefined : sentences[reason.kind]?.(reason, status)) ?? reason.message
}

export function describeLocated(reason: Reason): string {
  const { role, wave } = reason
  return `${role && (wave > 0n ? `Wave ${wave} of ${role}: ` : `Role ${role}: `)}${describe(reason)}`
}

export const describeVerdict = (verdict: Verdict | undefined) =>
  verdict?.why ? describe(verdict.why) : (verdict?.reason ?? '')

export const describeCause = ({ causes, cause }: Rollout) => causes.map(describeLocated).join('. ') || cause

export const describeWaiting = ({ why, message }: Rollout['waitingReasons'][number]) =>
  why ? describeLocated(why) : message

/** The server repeats the problems of the delivery status as these conditions. */
const OF_DELIVERY = [Kind.LOSING_DATA, Kind.BACKLOGGED, Kind.SOURCE_STOPPED]

/** During an upgrade, a node of an older release contributes only text, and no delivery status. */
export function describeConditions({ conditions, conditionReasons, deliveryStatus }: Agent): string[] {
  if (conditionReasons.length !== conditions.length) return conditions
  if (!deliveryStatus) return conditionReasons.map(describe)

  const others = conditionReasons.filter(({ kind }) => !OF_DELIVERY.includes(kind))
  return [...deliveryStatus.problems.map(({ summary }) => capitalize(summary)), ...others.map(describe)]
}
