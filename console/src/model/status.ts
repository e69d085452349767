import { GapKind } from '../gen/muster/v1/coverage_pb'
import { LeakStatus, Protection } from '../gen/muster/v1/leaks_pb'
import { WebhookDeliveryState, type WebhookDelivery } from '../gen/muster/v1/notifications_pb'
import { FamilyStatus, GapCause, TestOutcome } from '../gen/muster/v1/overlay_types_pb'
import { TenantState, type Tenant } from '../gen/muster/v1/tenants_pb'
import {
  AgentState,
  Connection,
  DeliveryState,
  Outcome,
  RevisionState,
  RoleState,
  RolloutState,
  WaveState,
  WindowState,
} from '../gen/muster/v1/types_pb'
import { Readiness } from '../gen/muster/v1/upgrades_pb'

export type Tone = 'ok' | 'info' | 'warn' | 'bad' | 'muted'
export interface Status {
  label: string
  tone: Tone
}

/** `PENDING_PICKUP` becomes `pending pickup`. A value from a newer server is `unknown`. */
export function enumLabel(names: Record<number, string>, value: number): string {
  const name = value === 0 ? undefined : names[value]
  return name?.toLowerCase().replaceAll('_', ' ') ?? 'unknown'
}

/** Roles, waves and families use the rollout's words for what has happened to it. */
const STAGE_LABELS = { stopped: 'halted', returned: 'rolled back' }

/** `renamed` replaces labels that `enumLabel` derives from the API. */
function statusOf<E extends number>(
  names: Record<number, string>,
  tones: Partial<Record<Tone, E[]>>,
  renamed: Record<string, string> = {},
) {
  const entries = Object.entries(tones) as [Tone, E[]][]
  return (value: E): Status => ({
    label: renamed[enumLabel(names, value)] ?? enumLabel(names, value),
    tone: entries.find(([, values]) => values.includes(value))?.[0] ?? 'muted',
  })
}

export const agentStatus = statusOf<AgentState>(AgentState, {
  ok: [AgentState.CONVERGED, AgentState.UNCHANGED],
  info: [AgentState.PENDING_PICKUP, AgentState.APPLYING, AgentState.SOAKING],
  warn: [AgentState.DRIFTED, AgentState.PINNED, AgentState.STOPPED],
  bad: [AgentState.FAILED, AgentState.ROLLED_BACK, AgentState.REFUSED, AgentState.NO_ANSWER],
})

const triedStatus = statusOf<Readiness>(Readiness, {
  ok: [Readiness.READY],
  info: [Readiness.PENDING],
  warn: [Readiness.UNKNOWN],
  bad: [Readiness.BLOCKED],
})

export const readinessStatus = (readiness: Readiness): Status =>
  readiness === Readiness.UNSPECIFIED ? { label: 'not tried', tone: 'muted' } : triedStatus(readiness)

interface Problem {
  state: DeliveryState
  failing: boolean
  onDisk: boolean
}

interface HasHealth {
  connection: Connection
  healthy: boolean
  deliveryStatus?: { state: DeliveryState; problems: Problem[] }
}

const deliveryState = statusOf<DeliveryState>(
  DeliveryState,
  {
    ok: [DeliveryState.FLOWING],
    warn: [DeliveryState.SOURCE_STOPPED, DeliveryState.BACKLOG],
    bad: [DeliveryState.LOSING],
  },
  { losing: 'losing data' },
)

export function problemStatus({ state, failing, onDisk }: Problem): Status {
  if (!failing || state !== DeliveryState.BACKLOG) return deliveryState(state)
  return { label: onDisk ? 'queuing on disk' : 'stalled backlog', tone: 'bad' }
}

export function dataStatus(status: HasHealth['deliveryStatus']): Status {
  const failing = status?.problems.find((problem) => problem.failing)
  return failing ? problemStatus(failing) : deliveryState(status?.state ?? DeliveryState.UNKNOWN)
}

/** The filter `losing data` also finds the agents whose data waits on disk. */
export const filterLabel = (state: string) => (state === 'losing data' ? 'failing to deliver' : state)

export function healthStatus(agent: HasHealth): Status {
  if (agent.connection !== Connection.CONNECTED)
    return { label: enumLabel(Connection, agent.connection), tone: 'muted' }

  // A collector's own bad report says more than a warning about delivery.
  const alarm = agent.deliveryStatus?.problems.length ? dataStatus(agent.deliveryStatus) : undefined
  if (alarm && (agent.healthy || alarm.tone === 'bad')) return alarm
  return agent.healthy ? { label: 'healthy', tone: 'ok' } : { label: 'unhealthy', tone: 'bad' }
}

export const revisionStatus = statusOf<RevisionState>(
  RevisionState,
  {
    ok: [RevisionState.ACTIVE],
    info: [RevisionState.VALIDATED, RevisionState.APPROVED],
    warn: [RevisionState.DRAFT],
    bad: [RevisionState.REJECTED],
  },
  { active: 'stable' },
)

export const rolloutStatus = statusOf<RolloutState>(RolloutState, {
  ok: [RolloutState.COMPLETED],
  info: [RolloutState.PLANNED, RolloutState.RUNNING],
  warn: [RolloutState.AWAITING_APPROVAL, RolloutState.PAUSED, RolloutState.ROLLING_BACK, RolloutState.ROLLED_BACK],
  bad: [RolloutState.HALTED],
})

export const roleStatus = statusOf<RoleState>(
  RoleState,
  {
    ok: [RoleState.DONE],
    info: [RoleState.RUNNING],
    warn: [RoleState.ROLLING_BACK, RoleState.RETURNED],
    bad: [RoleState.STOPPED],
  },
  STAGE_LABELS,
)

export const waveStatus = statusOf<WaveState>(
  WaveState,
  {
    ok: [WaveState.PASSED],
    info: [WaveState.IN_FLIGHT, WaveState.SOAKING],
    warn: [WaveState.ROLLING_BACK, WaveState.RETURNED],
    bad: [WaveState.STOPPED, WaveState.ROLLBACK_HALTED],
  },
  STAGE_LABELS,
)

export const outcomeStatus = statusOf<Outcome>(
  Outcome,
  {
    ok: [Outcome.PASS],
    warn: [Outcome.INCONCLUSIVE],
    bad: [Outcome.FAIL],
  },
  { pass: 'passed', fail: 'failed' },
)

export const gapStatus = statusOf<GapKind>(GapKind, {
  info: [GapKind.OUTDATED],
  warn: [GapKind.SILENT],
  bad: [GapKind.MISSING],
})

export const familyStatus = statusOf<FamilyStatus>(
  FamilyStatus,
  {
    ok: [FamilyStatus.DONE],
    info: [FamilyStatus.RUNNING],
    warn: [FamilyStatus.BUSY, FamilyStatus.SKIPPED, FamilyStatus.ROLLING_BACK, FamilyStatus.ROLLED_BACK],
    bad: [FamilyStatus.STOPPED],
  },
  STAGE_LABELS,
)

export const testStatus = statusOf<TestOutcome>(TestOutcome, {
  ok: [TestOutcome.PASSED],
  warn: [TestOutcome.INCONCLUSIVE],
  bad: [TestOutcome.FAILED],
})

export const protectionStatus = statusOf<Protection>(Protection, {
  ok: [Protection.PROTECTED],
  info: [Protection.COUNTED],
  warn: [Protection.UNKNOWN],
  bad: [Protection.EXPOSED],
})

export const leakLabel = (status: LeakStatus) => enumLabel(LeakStatus, status)

export const causeStatus = (cause: GapCause): Status => ({
  label: enumLabel(GapCause, cause),
  tone: cause === GapCause.EXCLUDED ? 'muted' : cause === GapCause.UNKNOWN_CONFIG ? 'warn' : 'bad',
})

const deliveryStateStatus = statusOf<WebhookDeliveryState>(WebhookDeliveryState, {
  ok: [WebhookDeliveryState.DELIVERED],
  info: [WebhookDeliveryState.PENDING],
  bad: [WebhookDeliveryState.FAILED],
})

export const deliveryStatus = ({ state, attempts }: WebhookDelivery): Status =>
  state === WebhookDeliveryState.PENDING && attempts > 0
    ? { label: 'retrying', tone: 'warn' }
    : deliveryStateStatus(state)

export const windowStatus = statusOf<WindowState>(WindowState, {
  info: [WindowState.SCHEDULED],
  warn: [WindowState.ACTIVE],
})

const tenantStateStatus = statusOf<TenantState>(TenantState, {
  ok: [TenantState.LIVE],
  info: [TenantState.PENDING, TenantState.ROLLING_OUT],
  warn: [TenantState.NOT_GRANTED],
  bad: [TenantState.FAILED],
})

/** To the server a deletion is a change like any other, which is live once the steps are out. */
export const tenantStatus = ({ state, deleted }: Tenant): Status =>
  deleted && state === TenantState.LIVE ? { label: 'deleted', tone: 'muted' } : tenantStateStatus(state)

const TRANSITION_TONES = new Map<string, Tone>([
  ['healthy', 'ok'],
  ['applied', 'ok'],
  ['offered', 'info'],
  ['applying', 'info'],
  ['lost', 'warn'],
  ['drifted', 'warn'],
  ['unhealthy', 'bad'],
  ['failed', 'bad'],
  ['no answer', 'bad'],
  ['rolled back by the agent', 'bad'],
])

/** An agent's history has the names of states, where other messages have enums. */
export const transitionTone = (name: string) => TRANSITION_TONES.get(name) ?? 'muted'
