import { useState } from 'react'
import type { GetManifestResponse } from '../../gen/muster/v1/families_pb'
import { mergeTexts } from '../../model/merge'
import { revision } from '../../model/format'

/** The object that is being edited. */
export interface Stored {
  /** See `objectKey`. */
  key: string
  /** What was the latest when the editor opened. */
  base: GetManifestResponse
  latest: GetManifestResponse
  redacted: boolean
}

const versionOf = ({ latestRevision, version }: GetManifestResponse) => latestRevision || version

/** The text being edited, and the stored version that it takes into account. A save expects that version. */
export function useMerge(initialText: string, stored: Stored | undefined) {
  const [start, setStart] = useState({ text: initialText, base: stored?.base, merges: 0 })
  const [text, setText] = useState(start.text)
  const latest = stored?.latest
  // An overlay's rollout adds a revision with the same text, which leaves nothing to merge.
  const base = latest && latest.yaml === start.base?.yaml ? latest : start.base
  const nameOf = ({ latestRevision }: GetManifestResponse) =>
    latestRevision > 0n ? revision(latestRevision) : 'the stored version'

  return {
    text,
    setText,
    start,
    expected: stored && base && { key: stored.key, version: versionOf(base), yaml: base.yaml, name: nameOf(base) },
    /** Set while another operator's save has not been merged. */
    incoming:
      base && latest && versionOf(latest) !== versionOf(base)
        ? {
            revision: latest.latestRevision > 0n ? nameOf(latest) : undefined,
            number: latest.latestRevision,
            before: base.yaml,
            after: latest.yaml,
            merge: () => {
              const merged = mergeTexts(text, base.yaml, latest.yaml, nameOf(latest))
              setStart({ text: merged, base: latest, merges: start.merges + 1 })
              setText(merged)
            },
          }
        : undefined,
  }
}

export type Merge = ReturnType<typeof useMerge>
