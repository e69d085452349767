import type { PreviewResponse } from '../gen/muster/v1/families_pb'
import { plural } from '../model/format'
import { Notice } from '../ui/Notice'

/** The members that return to the family that they were taken from. */
export function Returns({ preview }: { preview: PreviewResponse }) {
  return preview.returns.map(({ family, agents }) => (
    <Notice key={family} tone="info">
      {plural(agents, 'agent returns', 'agents return')} to family {family}.
    </Notice>
  ))
}
