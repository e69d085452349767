import { lazy, Suspense, useState } from 'react'
import { call, rpc } from '../../api/client'
import type { RenderRecipeResponse } from '../../gen/muster/v1/authoring_pb'
import { reviewOf } from '../../model/review'
import type { Proposal } from './ConfirmProposal'

// Diffs need the YAML library, which the list of agents does not.
const ConfirmProposal = lazy(() => import('./ConfirmProposal'))

/** `propose` previews a rendered manifest without storing it, and opens `dialog` to confirm it. */
export function useProposal() {
  const [proposal, setProposal] = useState<Proposal>()

  async function propose(verb: Proposal['verb'], rendered: RenderRecipeResponse, plan: string) {
    const manifests = rendered.manifest ? [rendered.manifest] : []
    const review = reviewOf(await call(rpc.diffManifests, { manifests, plan, start: true }))
    setProposal({ verb, rendered, manifests, plan, review })
  }

  return {
    propose,
    dialog: (
      <Suspense>{proposal && <ConfirmProposal proposal={proposal} onClose={() => setProposal(undefined)} />}</Suspense>
    ),
  }
}

export type Propose = ReturnType<typeof useProposal>['propose']
