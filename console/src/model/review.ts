import type { DiffManifestsResponse } from '../gen/muster/v1/authoring_pb'
import type { Finding, PreviewResponse } from '../gen/muster/v1/families_pb'
import { describeAdvice } from './advice'
import { isRoutine } from './preview'

/** What an operator sees of a change before confirming it. */
export interface Review {
  /** Unset if a refusal leaves nothing to preview. */
  preview?: PreviewResponse
  /** Why its rollout would not start. */
  refusals: string[]
  findings: Finding[]
}

/** Reads the diff of one family's manifest, made with `start`. Throws the errors that Apply would refuse it with. */
export function reviewOf({ errors, objects }: DiffManifestsResponse): Review {
  if (errors.length > 0) throw new Error(errors.join('\n'))

  const { preview, startErrors = [], result } = objects[0] ?? {}
  // The preview repeats some of the findings of validation.
  const findings = [...(preview?.findings ?? []), ...(result?.findings ?? [])]
  const identity = ({ role, path, message }: Finding) => JSON.stringify([role, path, message])
  return {
    preview,
    refusals: startErrors.map(({ message, advice }) => (advice ? describeAdvice(advice) : message)),
    findings: [...new Map(findings.map((finding) => [identity(finding), finding])).values()],
  }
}

/** Whether one confirmation can start the rollout, without the full preview. */
export const isStartable = ({ preview, refusals }: Review) =>
  preview !== undefined && refusals.length === 0 && isRoutine(preview)

/**
 * Whether confirming `shown` also confirms `stored`. As for the server's own check of a preview, agents may join or
 * leave a diff group. A takeover or a conflict is never routine.
 */
export function confirms(shown: PreviewResponse | undefined, stored: PreviewResponse): boolean {
  const digests = new Set(shown?.groups.map(({ digest }) => digest))
  return isRoutine(stored) && stored.groups.every(({ digest }) => digests.has(digest))
}
