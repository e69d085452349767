import { Code } from '@connectrpc/connect'
import { call, rpc } from '../api/client'
import { errorMessage, hasCode } from '../api/errors'
import { namedQuery, POLL, usePolled } from '../api/query'
import { plural } from '../model/format'
import { safeguardsOf } from '../model/safeguards'
import { tryParse } from '../model/yaml'
import { Message } from '../ui/Message'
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
  if (hasCode(error, Code.PermissionDenied)) {
    return (
      <Notice
        tone="warn"
        title={`The family ${family} owns ${plural(agents, 'matching agent')} now, and is not your team's`}
      >
        {taker.precedence !== undefined && 'A takeover needs a higher precedence than that family has. '}
        You confirm the takeover when you start the rollout, and it needs any approvals that the family requires. Your
        role cannot read the family, so ask its owner which of its policies to keep.
      </Notice>
    )
  }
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
      {error && <Message text={` Its policies could not be compared: ${errorMessage(error)}`} />}
      {lost.length > 0 && ' They would no longer be covered by:'}
      {lost.map((safeguard, index) => (
        <code key={index} className="block">
          {safeguard}
        </code>
      ))}
    </Notice>
  )
}
