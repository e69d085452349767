import { useRef, useState } from 'react'
import { useNavigate } from 'react-router'
import { useDenial } from '../../api/caller'
import { call, newIdempotencyKey, rpc } from '../../api/client'
import { isTransient } from '../../api/errors'
import { RecordChanges } from '../../components/RecordChanges'
import type { RenderRecipeResponse } from '../../gen/muster/v1/authoring_pb'
import type { Manifest, PreviewResponse } from '../../gen/muster/v1/families_pb'
import { Permission } from '../../gen/muster/v1/types_pb'
import { describeAdvice } from '../../model/advice'
import { plural, revision as revisionLabel } from '../../model/format'
import { confirms, isStartable, type Review } from '../../model/review'
import { paths } from '../../paths'
import { ActionDialog, type Submission } from '../../ui/Action'
import { ReviewDetails } from './ReviewDetails'

/** A change to a family that has been previewed, and is not stored. */
export interface Proposal {
  verb: 'Add' | 'Remove'
  rendered: RenderRecipeResponse
  manifests: Manifest[]
  plan: string
  review: Review
}

/** Stores the change once the operator confirms it, and then starts its rollout or opens its full preview. */
export default function ConfirmProposal({ proposal, onClose }: { proposal: Proposal; onClose: () => void }) {
  const { verb, rendered, manifests, plan } = proposal
  const { family, name, latestRevision } = rendered
  const navigate = useNavigate()
  const [review, setReview] = useState(proposal.review)
  const [saved, setSaved] = useState<bigint>()
  // Both buttons send the same Apply, so either one can repeat it after a lost response.
  const [applyKey] = useState(newIdempotencyKey)
  // A start that got no response is repeated as it was, because a key is bound to its request.
  const unanswered = useRef<PreviewResponse>(undefined)

  const canStart = useDenial(Permission.MOVE_ROLLOUT) === undefined && isStartable(review)
  const openLabel = saved ? 'Open the full preview' : 'Save and open the full preview'

  async function save() {
    const { results } = await call(rpc.apply, {
      manifests,
      note: `${verb} ${name}`,
      expectedRevisions: { [family]: latestRevision },
      idempotencyKey: applyKey,
    })
    setSaved(results[0]?.revision)
    return results[0]?.revision
  }

  async function start(preview: PreviewResponse, idempotencyKey: string) {
    if (!confirms(review.preview, preview)) {
      setReview({ ...review, preview })
      throw new Error('The fleet changed after the preview, so no rollout was started. Check the new preview above.')
    }

    try {
      const request = { family, revision: preview.revision, plan, preview: preview.id, idempotencyKey }
      return await call(rpc.startRollout, request)
    } catch (error) {
      unanswered.current = isTransient(error) ? preview : undefined
      throw error
    }
  }

  async function confirm({ alternative, idempotencyKey }: Submission) {
    const revision = saved ?? (await save())
    const preview = unanswered.current ?? (await call(rpc.preview, { family, revision, plan }))

    if (alternative || !canStart) await navigate(paths.preview(preview.id))
    else await navigate(paths.rollout((await start(preview, idempotencyKey)).id))
    return undefined
  }

  return (
    <ActionDialog
      wide
      label={canStart ? 'Start rollout' : openLabel}
      alternativeLabel={canStart ? openLabel : undefined}
      title={`${verb} ${name} ${verb === 'Add' ? 'to' : 'from'} ${family}`}
      description={
        <>
          {review.preview && `Changes the config of ${plural(review.preview.changed, 'agent')} with the plan ${plan}. `}
          {saved
            ? `It is saved as ${revisionLabel(saved)}, which stays if you cancel.`
            : 'Nothing is saved until you confirm.'}
        </>
      }
      onClose={onClose}
      run={confirm}
    >
      <ReviewDetails review={review} warnings={rendered.advice.map(describeAdvice)} />
      <RecordChanges manifest={manifests[0]} />
    </ActionDialog>
  )
}
