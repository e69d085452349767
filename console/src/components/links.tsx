import { Link } from 'react-router'
import { count, revision } from '../model/format'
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
  return <Link to={paths.family(family, { revision: number })}>{revision(number)}</Link>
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
