import type { DiffGroup, PreviewResponse, Requirement } from '../gen/muster/v1/families_pb'
import type { OverlayPreview } from '../gen/muster/v1/overlay_types_pb'
import { capitalize } from './format'
import { RequirementKind } from '../gen/muster/v1/types_pb'

const { REJECTED, DRAFT, OLDER_REVISION, POLICY, COMPONENTS } = RequirementKind

/** The server refuses the start. For the other kinds it accepts the rollout, which then waits. */
export const isBlocking = ({ kind }: Requirement) =>
  [REJECTED, DRAFT, OLDER_REVISION, POLICY, COMPONENTS].includes(kind)

/** A message can begin with the family's name, which keeps its case. */
export const requirementText = ({ message }: Requirement, family: string) =>
  message.startsWith(family) ? message : capitalize(message)

export const requires = (preview: PreviewResponse, kind: RequirementKind) =>
  preview.requirements.some((requirement) => requirement.kind === kind)

export function startBlocker(preview: PreviewResponse): string | undefined {
  const blocking = preview.requirements.find(isBlocking)
  if (blocking) return blocking.message
  const blocked = blockedFamilies(preview).length
  if (blocked > 0 && blocked === preview.overlay?.families.length) return 'No family can get the overlay.'
  if (preview.conflicts.length > 0) return 'Some agents match two roles.'
  if (requires(preview, RequirementKind.OPEN_ROLLOUT) && !preview.request?.supersede)
    return `The ${preview.overlay ? 'overlay' : 'family'} has an open rollout. Choose how to replace it.`
  return undefined
}

/** The families that cannot get an overlay, which its start must skip. */
export const blockedFamilies = ({ overlay }: PreviewResponse) =>
  (overlay?.families ?? []).filter(({ blocked }) => blocked).map(({ family }) => family)

/** Each family with its stage, from 1. Blocked families come first, and have none. */
export function withStages({ families, stages }: OverlayPreview) {
  const slots = stages.flatMap((size, index) => Array<number>(size).fill(index + 1))
  return [
    ...families.filter(({ blocked }) => blocked).map((family) => ({ ...family, stage: undefined })),
    ...families
      .filter(({ blocked }) => !blocked)
      .map((family, index) => ({ ...family, stage: slots[index] ?? stages.length })),
  ]
}

/** Shows a diff that several roles have in common once, and the unchanged agents last. */
export function mergeRoles(groups: DiffGroup[]): DiffGroup[] {
  const merged: DiffGroup[] = []
  const content = ({ changes, unchanged, rows, rowExamples }: DiffGroup) =>
    JSON.stringify([changes, unchanged, String(rows), rowExamples])
  const first = new Map<string, DiffGroup>()
  for (const group of groups.map((it) => ({ ...it }))) {
    const same = first.get(content(group))
    // Two groups of one role that look the same differ in a secret.
    if (same && !same.role.split(', ').includes(group.role)) {
      same.role += `, ${group.role}`
      same.agents += group.agents
      if (same.against !== group.against) same.against += `, ${group.against}`
    } else {
      first.set(content(group), group)
      merged.push(group)
    }
  }
  return merged.sort((a, b) => Number(a.unchanged) - Number(b.unchanged))
}

/** Whether the start needs no decision, and has no side effect, that only the full preview shows. */
export const isRoutine = (preview: PreviewResponse) =>
  !preview.needsReach &&
  !preview.beforeCanary &&
  preview.newTokens.length === 0 &&
  [preview.requirements, preview.conflicts, preview.missingRegions, preview.takeoverCounts, preview.leftOut].every(
    ({ length }) => length === 0,
  )
