import { Link } from 'react-router'
import { rpc } from '../api/client'
import { errorMessage } from '../api/errors'
import { useApi } from '../api/query'
import { withTimes } from '../model/format'
import { headline } from '../model/leaks'
import { Notice } from '../ui/Notice'

/** The last hour's verdict for an overlay, if it has `spec.sensitive`. */
export function LeakVerdicts({ overlay }: { overlay: string }) {
  const { data, error } = useApi(rpc.getLeaks, { limit: 1 })
  const shown = data?.overlays.filter(({ name }) => name === overlay)
  // An earlier "Protected" must not stay on the screen when it cannot be confirmed.
  if (error && shown?.length) {
    return (
      <Notice tone="warn" title="The verdict on sensitive data cannot be read">
        {errorMessage(error)}
      </Notice>
    )
  }
  return shown?.map((leaks) => {
    const { label, tone } = headline(leaks)
    return (
      <Notice key={leaks.name} tone={tone} title={label} action={<Link to="/leaks">Show the evidence</Link>}>
        {`Overlay ${leaks.name}, in the last hour.` +
          (leaks.verdict?.incomplete ? ` Incomplete: ${withTimes(leaks.verdict.incomplete)}.` : '')}
      </Notice>
    )
  })
}
