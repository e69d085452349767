import type { PreviewResponse } from '../../gen/muster/v1/families_pb'
import { plural } from '../../model/format'
import { Notice } from '../../ui/Notice'

export function BeforeCanary({ preview: { beforeCanary } }: { preview: PreviewResponse }) {
  if (!beforeCanary) return null
  const { agents, roles } = beforeCanary
  return (
    <Notice
      tone="bad"
      title={`${plural(agents, 'agent')} outside the canary ${agents === 1n ? 'changes' : 'change'} first`}
    >
      Role order updates all of {roles.join(', ')} before the canary has passed.
    </Notice>
  )
}
