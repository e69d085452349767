import { useState } from 'react'
import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import { Permission } from '../../gen/muster/v1/types_pb'
import { expectations } from '../../model/objects'
import { canaryPlan, canaryPlanName } from '../../model/templates'
import { paths } from '../../paths'
import { Action } from '../../ui/Action'
import { TextField } from '../../ui/fields'
import { Snippet } from '../../ui/Snippet'

/** Previews a revision with a new plan whose first wave is the agents that match `selector`. */
export function CanaryPreview({ family, revision, selector }: { family: string; revision: bigint; selector: string }) {
  const navigate = useNavigate()
  const [name, setName] = useState(() => canaryPlanName(selector))
  const yaml = canaryPlan(name, selector)
  return (
    <Action
      label="Preview canary"
      variant="primary"
      wide
      title="Preview with a canary plan"
      description="Saves this plan. It updates the chosen agents first, then waits until you promote them. The preview says if role order makes other agents change before them."
      permission={Permission.EDIT}
      wholeFleet
      run={async ({ idempotencyKey }) => {
        const manifests = [{ path: 'plan.yaml', yaml }]
        await call(rpc.apply, { manifests, idempotencyKey, ...expectations([{ kind: 'plan', name }]) })
        const { id } = await call(rpc.preview, { family, revision, plan: name })
        await navigate(paths.preview(id))
        return undefined
      }}
    >
      <TextField
        label="Plan name"
        name="name"
        value={name}
        onChange={(event) => setName(event.target.value)}
        required
      />
      <Snippet label="plan" text={yaml} />
    </Action>
  )
}
