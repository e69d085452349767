import { call, rpc } from '../api/client'
import { errorMessage } from '../api/errors'
import { namedQuery, POLL, usePolled } from '../api/query'
import { plural } from '../model/format'
import { safeguardsOf } from '../model/safeguards'
import { tryParse } from '../model/yaml'
import { Notice } from '../ui/Notice'
import { FamilyLink } from './links'

async function loadSafeguards(family: string, signal: AbortSignal) {
  const { family: head, revisions } = await call(rpc.getFamily, { name: family }, signal)
  const request = { object: { case: 'family', value: family }, revision: head?.stable } as const
  const { yaml } = await call(rpc.getManifest, request, signal)
  return {
    precedence: head?.precedence ?? 0n,
    safeguards: safeguardsOf(tryParse(yaml)),
    overlays: revisions.find(({ number }) => number === head?.stable)?.overlays ?? [],
  }
}

interface Props {
  /** The family that owns the agents now. */
  family: string
  agents: bigint
  /** The family that would take them. Its precedence matters only until a preview has counted the takeover. */
  taker: { safeguards: string[]; overlays?: { name: string }[]; precedence?: number }
}

/** Warns that agents would leave their family, and names what would no longer protect them. */
export function LostSafeguards({ family, agents, taker }: Props) {
  const { data, error } = usePolled(
    namedQuery('safeguards', family, (signal) => loadSafeguards(family, signal)),
    { poll: POLL.never },
  )
  if (taker.precedence !== undefined && !error && !(data && taker.precedence > data.precedence)) return null
  const lost = [
    ...(data?.safeguards ?? []).filter((safeguard) => !taker.safeguards.includes(safeguard)),
    ...(data?.overlays ?? [])
      .filter(({ name }) => taker.overlays?.every((kept) => kept.name !== name))
      .map(({ name }) => `overlay ${name}`),
  ]
  return (
    <Notice tone={lost.length > 0 ? 'bad' : 'warn'}>
      This takes {plural(agents, 'agent')} from the family <FamilyLink name={family} />.
      {error && ` Its policies could not be compared: ${errorMessage(error)}`}
      {lost.length > 0 && ' They would no longer be covered by:'}
      {lost.map((safeguard, index) => (
        <code key={index} className="block">
          {safeguard}
        </code>
      ))}
    </Notice>
  )
}
