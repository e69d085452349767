import { Link, useParams } from 'react-router'
import { rpc } from '../../api/client'
import { POLL, useApi } from '../../api/query'
import { Findings } from '../../components/Findings'
import { Returns } from '../../components/Returns'
import { LostSafeguards } from '../../components/LostSafeguards'
import { FailureNotice } from '../../components/RevisionFailure'
import { useRevisions } from '../../components/useRevisions'
import { FindingKind, type PreviewResponse, type RevisionSummary } from '../../gen/muster/v1/families_pb'
import { RequirementKind } from '../../gen/muster/v1/types_pb'
import { count, plural, revision as revisionLabel, shortHash, timestamp } from '../../model/format'
import { isBlocking, requirementText } from '../../model/preview'
import { safeguardsOf } from '../../model/safeguards'
import { tryParse } from '../../model/yaml'
import { paths } from '../../paths'
import { Loaded } from '../../ui/Loaded'
import { Notice } from '../../ui/Notice'
import { Page } from '../../ui/Page'
import { PreviewActions, PreviewOptions } from './PreviewControls'
import { PreviewDetails } from './PreviewDetails'

export default function PreviewPage() {
  const { id = '' } = useParams()
  const query = useApi(rpc.getPreview, { id }, { poll: POLL.never })
  const { data } = query
  const summary = useRevisions(data?.family)?.revisions.find(({ number }) => number === data?.revision)
  return (
    <Page
      title={
        data
          ? `Preview of ${data.request?.back ? 'rollback to ' : ''}${data.request?.baseline ? 'the baseline of ' : ''}${revisionLabel(data.revision)}`
          : 'Preview'
      }
      parent={
        data
          ? { label: data.family, to: paths.family(data.family, { revision: data.revision }) }
          : { label: 'Families', to: '/families' }
      }
      description={
        data &&
        `Revision hash ${shortHash(data.revisionHash)}, for the fleet as it was at ${timestamp(data.createdMs)}.`
      }
      actions={data && <PreviewActions preview={data} summary={summary} />}
    >
      <Loaded query={query}>{(preview) => <Preview preview={preview} summary={summary} />}</Loaded>
    </Page>
  )
}

function Preview({ preview, summary }: { preview: PreviewResponse; summary?: RevisionSummary }) {
  const { members, takeoverCounts, conflicts, overlay } = preview
  // Blocked families have their causes in the table of families.
  const requirements = preview.requirements.filter(({ kind }) => kind !== RequirementKind.BLOCKED_FAMILY)
  // The findings about the canary and about a failed rollout repeat notices above them.
  const findings = preview.findings.filter(
    ({ kind }) => kind !== FindingKind.BEFORE_CANARY && !(kind === FindingKind.EARLIER_FAILURE && summary?.failure),
  )
  return (
    <>
      <PreviewOptions preview={preview} />
      {summary && <FailureNotice family={preview.family} revision={summary} />}
      <PreviewDetails preview={preview}>
        {requirements.map((requirement, index) => (
          <Notice key={index} tone={isBlocking(requirement) ? 'bad' : 'info'}>
            {requirement.kind === RequirementKind.OPEN_ROLLOUT ? (
              <>
                This {overlay ? 'overlay' : 'family'} has an{' '}
                <Link to={paths.family(preview.family, { tab: 'rollouts' })}>open rollout</Link>. Finish it, undo it, or
                choose above how to replace it.
              </>
            ) : (
              requirementText(requirement, preview.family)
            )}
          </Notice>
        ))}
        {conflicts.length > 0 && (
          <Notice tone="bad" title="Agents match two roles">
            {conflicts.join('\n')}
          </Notice>
        )}
        <Returns preview={preview} />
        {takeoverCounts.length > 0 && <Takeovers preview={preview} />}
        {members > preview.reachLimit && (
          <Notice tone="warn">
            This rollout reaches {plural(members, 'agent')}, above the reach limit of {count(preview.reachLimit)}. Check
            the selectors.
          </Notice>
        )}
        <Findings findings={findings} />
      </PreviewDetails>
    </>
  )
}

function Takeovers({ preview: { family, revision, takeoverCounts, overlays } }: { preview: PreviewResponse }) {
  const query = useApi(rpc.getManifest, { object: { case: 'family', value: family }, revision }, { poll: POLL.never })
  return (
    <Loaded query={query}>
      {({ yaml }) => {
        const taker = { safeguards: safeguardsOf(tryParse(yaml)), overlays }
        return takeoverCounts.map(({ family: owner, agents }) => (
          <LostSafeguards key={owner} family={owner} agents={agents} taker={taker} />
        ))
      }}
    </Loaded>
  )
}
