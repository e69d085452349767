import type { PackageProgress } from '../gen/muster/v1/rollouts_pb'
import { Readiness, type RoleReadiness } from '../gen/muster/v1/upgrades_pb'
import { count, sum } from './format'

/** The file that the server generates from a role's `collector`. */
export const COLLECTOR_FILE = 'muster-collector.yaml'

/** Agents by what the candidate means for them. A bridge is no collector, so it is not counted. */
export function upgradeTotals(roles: RoleReadiness[]) {
  const collectors = roles.filter(({ bridge }) => !bridge)
  const behindIn = (result: Readiness) => sum(collectors.map((it) => (it.readiness === result ? it.behind : 0n)))
  return {
    agents: sum(collectors.map(({ agents }) => agents)),
    behind: sum(collectors.map(({ behind }) => behind)),
    ready: behindIn(Readiness.READY),
    unknown: behindIn(Readiness.UNKNOWN),
    blocked: sum(collectors.map(({ blockedAgents }) => blockedAgents)),
  }
}

export const worstFirst = (roles: RoleReadiness[]) =>
  roles.toSorted((a, b) => b.readiness - a.readiness || Number(b.behind - a.behind))

/** For example `3 downloading (40%), 1 installing`. */
export function describeInstalls({ offered, downloading, downloadPercent, installing }: PackageProgress): string {
  const stages = [
    [offered, 'offered'],
    [downloading, `downloading (${downloadPercent}%)`],
    [installing, 'installing'],
  ] as const
  return stages.flatMap(([agents, stage]) => (agents > 0n ? `${count(agents)} ${stage}` : [])).join(', ')
}
