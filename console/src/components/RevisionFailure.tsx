import type { ReactNode } from 'react'
import { Link } from 'react-router'
import type { RevisionSummary } from '../gen/muster/v1/families_pb'
import { plural, printable, revision as revisionLabel } from '../model/format'
import { failureLabel } from '../model/revisions'
import { paths } from '../paths'
import { Message } from '../ui/Message'
import { Notice } from '../ui/Notice'
import { useReadsFamily } from './useReadsFamily'

interface Props {
  family: string
  revision: Pick<RevisionSummary, 'number' | 'failure'>
  /** `warn` where the revision is only background. */
  tone?: 'bad' | 'warn'
  action?: ReactNode
}

/** Why a revision's last rollout failed. Renders nothing if it did not. */
export function FailureNotice({ family, revision: { number, failure }, tone = 'bad', action }: Props) {
  const readable = useReadsFamily(family)
  if (!failure) return null
  const { agents, cause, error, rollout } = failure
  const failed = agents > 0n ? ` after it failed on ${plural(agents, 'agent')}` : ''
  return (
    <Notice tone={tone} title={`${revisionLabel(number)} was ${failureLabel(failure)}${failed}`} action={action}>
      {error && <code className="block">{printable(error)}</code>}
      <Message text={cause && `${cause.replace(/\.$/, '')}. `} />
      {readable && <Link to={paths.rollout(rollout)}>See the rollout</Link>}
    </Notice>
  )
}
