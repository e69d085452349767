import { useNavigate } from 'react-router'
import { call, rpc } from '../../api/client'
import { Consequences } from '../../components/Consequences'
import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import { capitalize, plural } from '../../model/format'
import { paths } from '../../paths'
import { ActionDialog } from '../../ui/Action'
import { Notice } from '../../ui/Notice'
import { DiffGroups } from '../preview/DiffGroups'
import { ExpectedDuration } from '../preview/ExpectedDuration'

export interface Addition {
  name: string
  plan: string
  preview: PreviewResponse
  warnings: string[]
}

/** Shows the preview of a saved recipe, and starts its rollout. */
export default function StartRecipe({ name, plan, preview, warnings, onClose }: Addition & { onClose: () => void }) {
  const navigate = useNavigate()
  const { family, revision } = preview
  return (
    <ActionDialog
      wide
      label="Start rollout"
      title={`Add ${name} to ${family}`}
      description={`Changes the config of ${plural(preview.changed, 'agent')} with the plan ${plan}.`}
      onClose={onClose}
      run={async ({ idempotencyKey }) => {
        const { id } = await call(rpc.startRollout, { family, revision, plan, preview: preview.id, idempotencyKey })
        await navigate(paths.rollout(id))
        return undefined
      }}
    >
      <DiffGroups preview={preview} />
      {warnings.length > 0 && <Notice tone="warn">{warnings.map(capitalize).join('\n')}</Notice>}
      <ExpectedDuration ms={preview.expectedDurationMs} />
      <Consequences preview={preview} />
    </ActionDialog>
  )
}
