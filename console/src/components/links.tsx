import { Link } from 'react-router'
import type { OverlayRef } from '../gen/muster/v1/overlay_types_pb'
import { count } from '../model/format'
import { revisionOf, version } from '../model/overlay'
import { paths, type AgentFilter } from '../paths'

/** A number of agents that leads to the list of them. */
export function AgentCount({ value, filter }: { value: bigint; filter: AgentFilter | undefined }) {
  if (value === 0n) return <span className="muted">0</span>
  return filter ? <Link to={paths.agents(filter)}>{count(value)}</Link> : count(value)
}

export const FamilyLink = ({ name }: { name: string }) => <Link to={paths.family(name)}>{name}</Link>

export const RolloutLink = ({ id }: { id: string }) => <Link to={paths.rollout(id)}>{id}</Link>

export function RevisionLink({ family, number }: { family: string; number: bigint }) {
  if (number === 0n) return <span className="muted">none</span>
  return <Link to={paths.family(family, { revision: number })}>{revisionOf(family, number)}</Link>
}

/** The family and role that own an agent. */
export function Owner({ family, role }: { family: string; role: string }) {
  if (!family) return <span className="muted">unassigned</span>
  return (
    <>
      <FamilyLink name={family} />
      <span className="muted">/{role}</span>
    </>
  )
}

/** Links `overlay/NAME`, `policy/NAME` or `family/NAME`. */
export function RuleLink({ rule }: { rule: string }) {
  if (!rule) return null
  const to = rule.startsWith('policy/') ? paths.compliance({ rule }) : paths.family(rule.replace(/^family\//, ''))
  return <Link to={to}>{rule}</Link>
}

export function OverlayLinks({ overlays }: { overlays: OverlayRef[] }) {
  return (
    <span className="inline-list">
      {overlays.map((overlay) => (
        <Link key={overlay.name} to={paths.overlay(overlay.name, overlay.version)}>
          {overlay.name} {version(overlay.version)}
        </Link>
      ))}
    </span>
  )
}
