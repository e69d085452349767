import { useMutation } from '@tanstack/react-query'
import { useNavigate } from 'react-router'
import { useDenial } from '../api/caller'
import { call, rpc } from '../api/client'
import { errorMessage } from '../api/errors'
import { UndoAction } from '../gen/muster/v1/rollouts_pb'
import { Permission } from '../gen/muster/v1/types_pb'
import { rolledBackWith } from '../model/delivery'
import { plural } from '../model/format'
import { overlayName } from '../model/overlay'
import { rolloutTitle } from '../model/rollout'
import { paths } from '../paths'
import { ActionDialog } from '../ui/Action'
import { Button } from '../ui/Button'
import { TextField } from '../ui/fields'
import { toast } from '../ui/toast'
import { Backlogs } from './Backlogs'
import { Consequences } from './Consequences'

const DESCRIPTIONS: Partial<Record<UndoAction, string>> = {
  [UndoAction.ROLL_BACK]: 'Every agent gets the config it would have had without this rollout.',
  [UndoAction.GO_BACK]: 'A new rollout returns to what ran before, starting with one canary.',
  [UndoAction.REMOVE_OVERLAY]: 'Removes the overlay from every family, with any masking that it does.',
}

/** Undoes the last change of a family or of `overlay/NAME`. The server refuses a `rollout` that is not the last. */
export function Undo({ family, rollout }: { family: string; rollout?: string }) {
  const navigate = useNavigate()
  const denial = useDenial(Permission.MOVE_ROLLOUT, Boolean(overlayName(family)))
  // Not a query: each dry run stores a preview, so it must not be polled.
  const { data, isPending, mutate, reset } = useMutation({
    mutationFn: () => call(rpc.undoRollout, { id: rollout ?? family, dryRun: true }),
    onSuccess({ action }) {
      if (action === UndoAction.ALREADY_UNDONE) toast('The last change is already undone or being undone.')
    },
    onError: (error) => toast(errorMessage(error), 'bad'),
  })
  const { action = UndoAction.UNSPECIFIED, change, preview } = data ?? {}
  return (
    <>
      <Button disabledReason={denial ?? (isPending ? 'Computing the preview.' : undefined)} onClick={() => mutate()}>
        Undo
      </Button>
      {change && action !== UndoAction.ALREADY_UNDONE && (
        <ActionDialog
          label="Undo"
          variant="danger"
          title={`Undo ${rolloutTitle(change)}`}
          description={DESCRIPTIONS[action]}
          onClose={reset}
          run={async ({ value, idempotencyKey }) => {
            const request = { id: change.id, preview: preview?.id, reason: value('reason'), idempotencyKey }
            const undone = await call(rpc.undoRollout, request)
            if (undone.rollout) void navigate(paths.rollout(undone.rollout.id))
            return `Undoing ${rolloutTitle(change)}.`
          }}
        >
          {preview && <p>{plural(preview.changed, 'agent changes', 'agents change')}.</p>}
          {preview && <Consequences preview={preview} />}
          {action === UndoAction.ROLL_BACK && <Backlogs of={{ rollouts: rolledBackWith(change) }} />}
          <TextField label="Reason" name="reason" hint="Recorded in the audit log." autoFocus />
        </ActionDialog>
      )}
    </>
  )
}
