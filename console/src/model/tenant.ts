import type { Recipe, RecipeQuestion } from '../gen/muster/v1/authoring_pb'
import { TenantState, type Tenant, type TenantStep } from '../gen/muster/v1/tenants_pb'
import { count, plural } from './format'
import type { Status } from './status'

const TEAMS_SHOWN = 3

export function describeTeams(teams: string[], shown = TEAMS_SHOWN): string {
  const rest = teams.length > shown ? ` and ${count(teams.length - shown)} more` : ''
  return `${teams.length === 1 ? 'team' : 'teams'} ${teams.slice(0, shown).join(', ')}${rest}`
}

export const isChanging = ({ state }: Tenant) => state === TenantState.PENDING || state === TenantState.ROLLING_OUT

/** Whether the latest version was only stored, was undone or has failed. */
export const canStartLatest = ({ state, latest, requested, deleted }: Tenant) =>
  latest > 0n && !deleted && (latest !== requested || state === TenantState.FAILED)

/** A deletion that has failed can be requested again. */
export const canDelete = ({ state, latest, deleted }: Tenant) =>
  latest > 0n && (!deleted || state === TenantState.FAILED)

/** Why no version of the tenant can be stored or started now. */
export const grantBlocker = ({ state, team, family }: Tenant) =>
  state === TenantState.NOT_GRANTED
    ? `Family ${family} grants team ${team} nothing. Ask its owner for a grant.`
    : undefined

/** A tenant cannot read the collector's environment, so a secret is the only place for its key. */
export function tenantQuestions({ questions }: Recipe): RecipeQuestion[] {
  const asked = questions.filter(({ key }) => key !== 'key_env')
  const needsKey = asked.length < questions.length
  return asked.map((question) => (needsKey && question.key === 'secret' ? { ...question, required: true } : question))
}

/** Numbers a name that is in use, as the server does for the steps of a manifest. */
export function freeName(name: string, steps: Pick<TenantStep, 'name'>[]): string {
  const taken = new Set(steps.map((step) => step.name))
  let free = name
  for (let number = 2; taken.has(free); number++) free = `${name}-${number}`
  return free
}

/** `measured` is whether any agent has reported the tenant's records. */
export function stepStatus({ live, stalled, failed, incoming }: TenantStep, measured: boolean): Status {
  if (!live) return { label: 'not live', tone: 'muted' }
  if (stalled > 0n) return { label: `stalled on ${plural(stalled, 'agent')}`, tone: 'bad' }
  if (failed > 0) return { label: 'losing records', tone: 'bad' }
  return measured && incoming === 0 ? { label: 'idle', tone: 'muted' } : { label: 'live', tone: 'ok' }
}

/** Nothing for a version that neither runs nor is the last change. */
export function versionStatus(number: bigint, { state, live, requested, latest }: Tenant): Status | undefined {
  if (state === TenantState.NOT_GRANTED) return undefined
  if (number === live) return { label: 'live', tone: 'ok' }
  if (number !== requested) return number === latest ? { label: 'not running', tone: 'muted' } : undefined
  if (state === TenantState.FAILED) return { label: 'failed', tone: 'bad' }
  return { label: state === TenantState.ROLLING_OUT ? 'rolling out' : 'pending', tone: 'info' }
}
