import type { PreviewResponse, Requirement } from '../gen/muster/v1/families_pb'
import { RequirementKind } from '../gen/muster/v1/types_pb'

const { REJECTED, DRAFT, OLDER_REVISION, POLICY, COMPONENTS } = RequirementKind

/** The server refuses the start. For the other kinds it accepts the rollout, which then waits. */
export const isBlocking = ({ kind }: Requirement) =>
  [REJECTED, DRAFT, OLDER_REVISION, POLICY, COMPONENTS].includes(kind)

export const requires = (preview: PreviewResponse, kind: RequirementKind) =>
  preview.requirements.some((requirement) => requirement.kind === kind)

export function startBlocker(preview: PreviewResponse): string | undefined {
  const blocking = preview.requirements.find(isBlocking)
  if (blocking) return blocking.message
  if (preview.conflicts.length > 0) return 'Some agents match two roles.'
  if (requires(preview, RequirementKind.OPEN_ROLLOUT) && !preview.request?.supersede)
    return 'The family has an open rollout. Choose how to replace it.'
  return undefined
}
