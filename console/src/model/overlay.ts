import type { RevisionSummary } from '../gen/muster/v1/families_pb'

const PREFIX = 'overlay/'

/** The name that previews, approvals and rollouts take in place of a family's. */
export const overlayKey = (name: string) => PREFIX + name

/** The name of the overlay that `family` stands for, or `undefined` for an ordinary family. */
export const overlayName = (family: string) => (family.startsWith(PREFIX) ? family.slice(PREFIX.length) : undefined)

/** The file that Muster generates in each role of a revision that has overlays. */
export const GENERATED_FILE = '~muster-overlays.yaml'

/** A composed revision gets a new number, so its age is that of the team's revision that it was made from. */
export function isEarlier(revisions: Partial<RevisionSummary>[], number: bigint, than: bigint) {
  const origin = (wanted: bigint) => {
    const found = revisions.find((candidate) => candidate.number === wanted)
    // A baseline precedes every revision.
    return found?.baselineOf ? 0n : found?.original || wanted
  }
  return origin(number) < origin(than)
}
