import type { FleetSummary, GroupAgentsResponse } from '../gen/muster/v1/agents_pb'
import { Protection, type Leaks } from '../gen/muster/v1/leaks_pb'
import type { Compliance } from '../gen/muster/v1/overlays_pb'
import type { Rollout } from '../gen/muster/v1/rollouts_pb'
import { DeliveryState, RolloutState } from '../gen/muster/v1/types_pb'
import { FlowNodeKind, type FlowMap } from '../gen/muster/v1/usage_pb'
import { paths } from '../paths'
import { conditionItems, rolloutItem, type ConditionCount } from './attention'
import { totalRate } from './flows'
import { count, plural, sum, withTimes } from './format'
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

/** The conditions that answer whether data flows, by their filter in the API. */
const FLOW_CONDITIONS = new Map<string, [Tone, string]>([
  ['losing data', ['bad', 'failing to deliver']],
  ['exports nothing', ['bad', 'exporting nothing']],
  ['backlog', ['warn', 'with a backlog']],
  ['source stopped', ['warn', 'with a stopped source']],
])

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
    ...conditionItems(conditions.filter(({ filter }) => !FLOW_CONDITIONS.has(filter))),
  )
}

/** The server judges each agent. `map` has one node of each kind. */
export function isFlowing(fleet: FleetSummary, map: FlowMap): Claim[] {
  const problems = [...FLOW_CONDITIONS].map(([state, [tone, words]]) =>
    inState(tone, fleet.conditions.find(({ filter }) => filter === state)?.agents ?? 0n, state, words),
  )
  const flowing = fleet.delivery.find(({ state }) => state === DeliveryState.FLOWING)?.agents ?? 0n

  const traffic = (wanted: FlowNodeKind) => map.nodes.find(({ kind }) => kind === wanted)?.traffic
  const exported = totalRate(traffic(FlowNodeKind.DESTINATION))
  // The summary's unknown agents include those without a receiver, which have nothing to measure.
  const sources = traffic(FlowNodeKind.SOURCE)
  const unknown = sources ? sources.agents - sources.measured : 0n

  return answer(
    ...problems,
    unread(fleet, map),
    unknown > 0n && claim('info', `${plural(unknown, 'agent')} not measured`, paths.usage()),
    flowing > 0n &&
      claim(
        'ok',
        `${plural(flowing, 'agent delivers', 'agents deliver')} data${exported > 0 ? `, and destinations get ${rate(exported)}` : ''}`,
        '/flows',
      ),
    flowing + unknown === 0n && !problems.some(Boolean) && claim('info', 'No export is measured', '/flows'),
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
