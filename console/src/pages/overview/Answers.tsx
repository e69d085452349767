import { useId } from 'react'
import { Link } from 'react-router'
import { useReadsFleet } from '../../api/caller'
import { rpc } from '../../api/client'
import { errorMessage } from '../../api/errors'
import { fleetPoll, isLarge, POLL, useApi } from '../../api/query'
import { isFlowing, isProtected, whatChanges, whatRuns, type Claim } from '../../model/answers'
import { ToneIcon } from '../../ui/Notice'
import { OPEN_ROLLOUTS } from './cards'

const CLAIMS_SHOWN = 3

/** The four questions. For a team, the server narrows each call to its agents. */
export function Answers() {
  const readsFleet = useReadsFleet()
  const links = useApi(rpc.groupAgents, { by: 'link' }, { poll: (data) => fleetPoll(data?.total) })
  const poll = isLarge(links.data?.total) ? POLL.slow : POLL.normal
  const fleet = useApi(rpc.getFleetSummary, {}, { poll })
  const coverage = useApi(rpc.getCoverage, { pageSize: 1 }, { poll: POLL.slow, enabled: readsFleet })
  const flows = useApi(rpc.getFlows, { limit: 1 }, { poll })
  const leaks = useApi(rpc.getLeaks, { limit: 1 }, { poll })
  const compliance = useApi(rpc.getCompliance, { pageSize: 1 }, { poll })
  const open = useApi(rpc.listRollouts, OPEN_ROLLOUTS)
  return (
    <div className="card">
      <Answer
        question="What runs?"
        reads={[links, fleet, coverage]}
        claims={links.data && whatRuns(links.data, fleet.data?.conditions ?? [], coverage.data?.total?.missing)}
      />
      <Answer
        question="Is data flowing?"
        reads={[flows, fleet]}
        claims={fleet.data && flows.data && isFlowing(fleet.data, flows.data)}
      />
      <Answer
        question="Is it protected?"
        reads={[leaks, compliance]}
        claims={leaks.data && compliance.data && isProtected(leaks.data, compliance.data)}
      />
      <Answer question="What is changing?" reads={[open]} claims={open.data && whatChanges(open.data.rollouts)} />
    </div>
  )
}

interface AnswerProps {
  question: string
  reads: { error: Error | null; isLoading: boolean }[]
  claims?: Claim[]
}

function Answer({ question, reads, claims = [] }: AnswerProps) {
  const id = useId()
  const error = reads.find((read) => read.error)?.error
  const isLoading = !error && reads.some((read) => read.isLoading)
  // Good news must not be on the screen while a read cannot confirm it.
  const known = error || isLoading ? claims.filter(({ tone }) => tone === 'bad') : claims
  const tone = known[0]?.tone ?? (error ? 'warn' : 'muted')
  const rest = known.slice(CLAIMS_SHOWN)
  return (
    <section className="answer" data-tone={tone} aria-labelledby={id}>
      <ToneIcon tone={tone} />
      <h2 id={id}>{question}</h2>
      <p>
        {known.slice(0, CLAIMS_SHOWN).map(({ title, to }, index) => (
          <Link key={index} to={to}>
            {title}
          </Link>
        ))}
        {rest[0] && (
          <Link to={rest[0].to} title={rest.map(({ title }) => title).join('\n')}>
            {rest.length} more
          </Link>
        )}
        {error && <span>Could not load: {errorMessage(error)}</span>}
        {isLoading && (
          <span role="status" aria-label="Loading">
            Loading
          </span>
        )}
      </p>
    </section>
  )
}
