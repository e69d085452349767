import type { GroupAgentsResponse } from '../gen/muster/v1/agents_pb'
import { Protection, type Leaks } from '../gen/muster/v1/leaks_pb'
import type { Compliance } from '../gen/muster/v1/overlays_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { RolloutState, type CollectorError } from '../gen/muster/v1/types_pb'
import { FlowNodeKind, type FlowMap } from '../gen/muster/v1/usage_pb'
import { paths } from '../paths'
import { conditionItems, rolloutItem, type ConditionCount } from './attention'
import { totalRate } from './flows'
import { count, plural, printable, sum, withTimes } from './format'
import { headline } from './leaks'
import { done, failed, needsOperator, rolloutTitle } from './rollout'
import { filterLabel, rolloutStatus, type Tone } from './status'
import { rate } from './usage'

/** One statement of an answer, with the page that lists its agents. */
export interface Claim {
  tone: Tone
  title: string
  to: string
}

/** What is not measured is `info`, which keeps an answer from being green. A `muted` remark does not. */
const WORST_FIRST: Tone[] = ['bad', 'warn', 'info', 'ok', 'muted']

/** An answer has the tone of its first claim. */
const answer = (...claims: (Claim | false)[]) =>
  claims.filter((it) => it !== false).sort((a, b) => WORST_FIRST.indexOf(a.tone) - WORST_FIRST.indexOf(b.tone))

const claim = (tone: Tone, title: string, to: string): Claim => ({ tone, title, to })

const inState = (tone: Tone, agents: bigint, state: string, words = filterLabel(state)) =>
  agents > 0n && claim(tone, `${plural(agents, 'agent')} ${words}`, paths.agents({ state }))

const unread = (...responses: { unreadable: unknown[] }[]) =>
  responses.some(({ unreadable }) => unreadable.length > 0) &&
  claim('warn', 'Some agents cannot be read', paths.agents())

/** `links` groups the agents by connection. A team cannot read what is `missing`. */
export function whatRuns(links: GroupAgentsResponse, conditions: ConditionCount[], missing = 0n): Claim[] {
  const all = (field: 'connected' | 'healthy' | 'failed' | 'drifted') => sum(links.groups.map((it) => it[field]))
  const [connected, healthy] = [all('connected'), all('healthy')]
  const health = `${count(healthy)} of ${plural(connected, 'connected agent')} healthy`
  return answer(
    connected === 0n && claim('info', 'No agent is connected', '/connect'),
    connected > 0n && healthy === connected && claim('ok', health, paths.agents({ state: 'healthy' })),
    healthy < connected &&
      claim(
        'bad',
        `${count(connected - healthy)} of ${plural(connected, 'connected agent')} unhealthy`,
        paths.agents({ state: 'unhealthy' }),
      ),
    inState('bad', all('failed'), 'failing', 'failed'),
    unread(links),
    inState('warn', links.groups.find(({ value }) => value === 'lost')?.agents ?? 0n, 'lost'),
    inState('warn', all('drifted'), 'drifted'),
    missing > 0n && claim('warn', `${plural(missing, 'expected collector')} missing`, '/coverage?kind=missing'),
    // The red conditions are about the flow of data.
    ...conditionItems(conditions).filter(({ tone }) => tone !== 'bad'),
  )
}

/** An exporter pauses for up to 45 s between retries, and its error takes up to 30 s to arrive. */
const ERROR_CURRENT_MS = 75_000

/** The server lists an error for 5 minutes, which is long after a backend has recovered. */
export const currentExportErrors = (errors: CollectorError[], nowMs: number) =>
  errors.filter(
    ({ kind, warning, lastMs }) => kind === 'exporter' && !warning && nowMs - Number(lastMs) <= ERROR_CURRENT_MS,
  )

/** One for each exporter, which can log several messages about one outage. The first has the most agents. */
const failingExporters = (errors: CollectorError[]) =>
  errors
    .filter((error) => error === errors.find(({ component }) => component === error.component))
    .map(({ component, cause, agents, examples: [uid] }) =>
      claim(
        'warn',
        printable(`Exporter ${component} fails on ${plural(agents, 'agent')}${cause && ` (${cause})`}`),
        uid ? paths.agent(uid) : '/flows',
      ),
    )

const BY_QUEUE = '/agents?columns=family,throughput,queue&sort=-usage:queue'

/**
 * `map` has one node of each kind. `idle` counts the managed agents that export nothing.
 * Rates lag, and count no failure while an exporter retries, so `errors` and `backlogged` agents show an outage first.
 */
export function isFlowing(map: FlowMap, idle: bigint, errors: CollectorError[] = [], backlogged = 0n): Claim[] {
  const [sources, roles, destinations] = [FlowNodeKind.SOURCE, FlowNodeKind.ROLE, FlowNodeKind.DESTINATION].map(
    (kind) => map.nodes.find((node) => node.kind === kind)?.traffic,
  )
  const exported = totalRate(destinations)
  const received = totalRate(sources)
  const undelivered = received > 0 && exported === 0 && destinations?.measured === destinations?.agents
  const losing = roles?.losing ?? 0n
  // An agent without a receiver has nothing to measure.
  const unmeasured = sources ? sources.agents - sources.measured : 0n
  const failing = (sources?.failed ?? 0) + (roles?.failed ?? 0)
  return answer(
    inState('bad', losing, 'losing data'),
    inState('bad', idle, 'exports nothing', 'exporting nothing'),
    unread(map),
    undelivered && claim('warn', `Records are received at ${rate(received)}, but none are delivered`, '/flows'),
    ...failingExporters(errors),
    backlogged > 0n && claim('warn', `${plural(backlogged, 'agent has', 'agents have')} a backlog`, BY_QUEUE),
    failing > 0 && claim('warn', `Records fail at ${rate(failing)}`, '/flows'),
    unmeasured > 0n && claim('info', `${plural(unmeasured, 'agent')} not measured`, paths.usage()),
    exported > 0 &&
      errors.length === 0 &&
      backlogged === 0n &&
      claim('ok', `Records reach their destinations at ${rate(exported)}`, '/flows'),
    exported === 0 && !undelivered && unmeasured === 0n && claim('info', 'No export is measured', '/flows'),
  )
}

export function isProtected(leaks: Leaks, compliance: Compliance): Claim[] {
  const overlays = leaks.overlays.filter((it) => !it.removed || it.verdict?.protection === Protection.EXPOSED)
  const verdicts = overlays.flatMap((overlay): (Claim | false)[] => {
    const { label, tone } = headline(overlay)
    const incomplete = overlay.verdict?.incomplete
    return [
      claim(tone === 'muted' ? 'info' : tone, overlays.length > 1 ? `${label} (${overlay.name})` : label, '/leaks'),
      incomplete ? claim('muted', `Incomplete: ${withTimes(incomplete)}`, '/leaks') : false,
    ]
  })
  const { rules, agents, compliant, violating, unknown, absent } = compliance
  // A verdict also counts the collectors that have left during its period.
  const judged = `${count(agents)} compliant now${absent > 0n ? `, ${count(absent)} absent` : ''}`
  const to = paths.compliance()
  return answer(
    ...verdicts,
    overlays.length === 0 && claim('info', 'Sensitive data is not counted yet', '/leaks'),
    violating > 0n && claim('bad', `${plural(violating, 'agent breaks', 'agents break')} a rule`, to),
    unread(leaks, compliance),
    unknown > 0n && claim('warn', `${plural(unknown, 'agent')} cannot be judged`, to),
    rules.length > 0 && agents > 0n && compliant === agents && claim('ok', judged, to),
  )
}

function progress(rollout: Rollout): Claim {
  if (needsOperator(rollout)) return rolloutItem(rollout)
  const { id, total, rolloutState } = rollout
  const [name, to] = [rolloutTitle(rollout), paths.rollout(id)]
  if (rolloutState !== RolloutState.RUNNING) return claim('info', `${name} is ${rolloutStatus(rolloutState).label}`, to)
  if (failed(total) > 0n) return claim('warn', `${name} has failed on ${plural(failed(total), 'agent')}`, to)
  return claim('ok', `${name} is on ${count(done(total))} of ${plural(total?.members ?? 0n, 'agent')}`, to)
}

export const whatChanges = (open: Rollout[]): Claim[] =>
  answer(...open.map(progress), open.length === 0 && claim('ok', 'No rollout is open', '/rollouts'))
