import { followsBaseline } from '../model/revisions'
import { Button } from '../ui/Button'
import { usePreview } from './usePreview'
import { useRevisions } from './useRevisions'

/** Shown while revision `from` is stable and the family has no earlier one to return to. */
export function BackToBaseline({ family, from }: { family: string; from: bigint }) {
  const preview = usePreview()
  const history = useRevisions(family)
  if (history?.stable !== from || !followsBaseline(history.revisions, from)) return null
  return (
    <Button disabledReason={preview.busyReason} onClick={() => preview.open({ family, baseline: true })}>
      Preview rollback to the baseline
    </Button>
  )
}
