import { useId } from 'react'
import { Link } from 'react-router'
import { rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { useApi } from '../../api/query'
import type { Claim } from '../../gen/muster/v1/status_pb'
import { claimPath, claimTone } from '../../model/claims'
import { withTimes } from '../../model/format'
import { ToneIcon } from '../../ui/Notice'

const CLAIMS_SHOWN = 3
/** Open consoles share the server's answers for this long. */
const MAX_AGE_MS = 2000

/** The four questions. For a team, the server answers about its agents. */
export function Answers() {
  const { data, error } = useApi(rpc.getStatus, { maxAgeMs: MAX_AGE_MS })
  return (
    <div className="card">
      <Answer question="What runs?" claims={data?.running} error={error} />
      <Answer question="Is data flowing?" claims={data?.flowing} error={error} />
      <Answer question="Is it protected?" claims={data?.protection} error={error} />
      <Answer question="What is changing?" claims={data?.changing} error={error} />
    </div>
  )
}

const titleOf = ({ summary, family }: Claim) => withTimes(summary) + (family && ` in ${family}`)

function Answer({ question, claims, error }: { question: string; claims?: Claim[]; error: Error | null }) {
  const id = useId()

  // Good news must not be on the screen while the server cannot confirm it.
  const known = claims?.filter((claim) => !error || claimTone(claim) === 'bad') ?? []
  const tone = known[0] ? claimTone(known[0]) : error ? 'warn' : 'muted'
  const rest = known.slice(CLAIMS_SHOWN)

  return (
    <section className="answer" data-tone={tone} aria-labelledby={id}>
      <ToneIcon tone={tone} />
      <h2 id={id}>{question}</h2>
      <p>
        {known.slice(0, CLAIMS_SHOWN).map((claim, index) => (
          <ClaimLink key={index} claim={claim} text={titleOf(claim)} />
        ))}
        {rest[0] && <ClaimLink claim={rest[0]} text={`${rest.length} more`} title={rest.map(titleOf).join('\n')} />}
        {error && <span>Could not load: {errorMessage(error)}</span>}
        {!error && !claims && (
          <span role="status" aria-label="Loading">
            Loading
          </span>
        )}
      </p>
    </section>
  )
}

function ClaimLink({ claim, text, title }: { claim: Claim; text: string; title?: string }) {
  const to = claimPath(claim)
  if (!to) return <span title={title}>{text}</span>
  return (
    <Link to={to} title={title}>
      {text}
    </Link>
  )
}
