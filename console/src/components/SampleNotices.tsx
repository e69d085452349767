import { Code } from '@connectrpc/connect'
import { errorMessage, hasCode } from '../api/errors'
import { Notice } from '../ui/Notice'

export function SampleError({ error }: { error: Error }) {
  return hasCode(error, Code.FailedPrecondition) ? (
    <Notice tone="info" title="The server cannot run this sample">
      {errorMessage(error)}
    </Notice>
  ) : (
    <Notice tone="bad">{errorMessage(error)}</Notice>
  )
}

export function Bypassed({ components }: { components: string[] }) {
  if (components.length === 0) return null
  return (
    <Notice tone="warn" title="Some components did not run, so the real output can differ">
      {components.join('\n')}
    </Notice>
  )
}
