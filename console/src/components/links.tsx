import { Link } from 'react-router'
import { useReadsFleet } from '../api/caller'
import type { OverlayRef } from '../gen/muster/v1/overlay_types_pb'
import { count, revision as revisionLabel } from '../model/format'
import { overlayName } from '../model/overlay'
import { paths, type AgentFilter } from '../paths'
import { useReadsFamily } from './useReadsFamily'

/** A number of agents that leads to the list of them. */
export function AgentCount({ value, filter }: { value: bigint; filter: AgentFilter | undefined }) {
  if (value === 0n) return <span className="muted">0</span>
  return filter ? <Link to={paths.agents(filter)}>{count(value)}</Link> : count(value)
}

/** Plain text if the caller cannot open the family. Every role can open `overlay/NAME`. */
export function FamilyLink({
  name,
  revision,
  children = name,
}: {
  name: string
  revision?: bigint
  children?: string
}) {
  const readable = useReadsFamily(name) || overlayName(name) !== undefined
  return readable ? <Link to={paths.family(name, { revision })}>{children}</Link> : children
}

/** Plain text if the caller cannot open the rollouts of `family`. Without `family`, that is any team's role. */
export function RolloutLink({ id, family = '' }: { id: string; family?: string }) {
  return useReadsFamily(family) ? <Link to={paths.rollout(id)}>{id}</Link> : id
}

/** Nothing for a team's role, which cannot read the audit log. */
export function AuditLink({ object }: { object: string }) {
  return useReadsFleet() && <Link to={paths.audit({ object })}>Audit events</Link>
}

export function RevisionLink({ family, number }: { family: string; number: bigint }) {
  if (number === 0n) return <span className="muted">none</span>
  return (
    <FamilyLink name={family} revision={number}>
      {revisionLabel(number)}
    </FamilyLink>
  )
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
  if (rule.startsWith('policy/')) return <Link to={paths.compliance({ rule })}>{rule}</Link>
  return <FamilyLink name={rule.replace(/^family\//, '')}>{rule}</FamilyLink>
}

export function OverlayLinks({ overlays }: { overlays: OverlayRef[] }) {
  return (
    <span className="inline-list">
      {overlays.map((overlay) => (
        <Link key={overlay.name} to={paths.overlay(overlay.name, overlay.version)}>
          {overlay.name} {revisionLabel(overlay.version)}
        </Link>
      ))}
    </span>
  )
}
