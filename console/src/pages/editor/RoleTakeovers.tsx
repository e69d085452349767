import { useMemo } from 'react'
import { call, rpc } from '../../api/client'
import { namedQuery, POLL, usePolled } from '../../api/query'
import { LostSafeguards } from '../../components/LostSafeguards'
import type { Manifest } from '../../model/manifest'
import { safeguardsOf } from '../../model/safeguards'
import { tryParse } from '../../model/yaml'
import { ROLES_MAX } from './RoleMatches'

const OWNERS_SHOWN = 5

/** The number of matching agents that each family owns, most first. */
async function loadOwners(selectors: string[], signal: AbortSignal) {
  const owners = new Map<string, bigint>()
  for (const selector of selectors) {
    const { groups } = await call(rpc.groupAgents, { selector, by: 'family' }, signal)
    for (const { value, agents } of groups) if (value) owners.set(value, (owners.get(value) ?? 0n) + agents)
  }
  return [...owners].sort(([, a], [, b]) => Number(b - a))
}

/** Warns while a family is being written that it would take agents from another. The preview has the exact count. */
export function RoleTakeovers({ family }: { family: Manifest['families'][number] }) {
  const selectors = [...new Set(family.roles.slice(0, ROLES_MAX).flatMap(({ selector }) => selector || []))]
  const { data = [] } = usePolled(
    namedQuery('owners', selectors, (signal) => loadOwners(selectors, signal)),
    { poll: POLL.slow },
  )
  const taker = useMemo(
    () => ({ safeguards: safeguardsOf(tryParse(family.yaml)), precedence: family.precedence }),
    [family],
  )
  return data
    .filter(([owner]) => owner !== family.name)
    .slice(0, OWNERS_SHOWN)
    .map(([owner, agents]) => <LostSafeguards key={owner} family={owner} agents={agents} taker={taker} />)
}
