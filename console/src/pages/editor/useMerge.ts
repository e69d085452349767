import { useState } from 'react'
import type { GetManifestResponse } from '../../gen/muster/v1/families_pb'
import { mergeTexts } from '../../model/merge'
import { revision } from '../../model/format'

/** The object that is being edited. */
export interface Stored {
  /** See `objectKey`. */
  key: string
  /** The revision that the text came from. */
  edited: GetManifestResponse
  /** The server's base of an edit when the editor opened. It is `edited`, unless the user chose a revision. */
  base: GetManifestResponse
  /** The server's base of an edit now. */
  latest: GetManifestResponse
}

const versionOf = ({ latestRevision, version }: GetManifestResponse) => latestRevision || version

const nameOf = ({ revision: number }: GetManifestResponse) => (number > 0n ? revision(number) : 'the stored version')

/** What a save is compared with, and the version that it expects. */
export function expectation(key: string, edited: GetManifestResponse, base: GetManifestResponse) {
  return {
    key,
    version: versionOf(base),
    yaml: edited.yaml,
    name: nameOf(edited),
    /** The revision that edits start from, if the text lacks its changes. */
    displaced: edited.yaml !== base.yaml && edited.revision < base.revision ? nameOf(base) : undefined,
    /** Saving `yaml` as it is would restore an earlier revision. */
    restores: edited.yaml !== base.yaml && edited.revision !== base.latestRevision,
  }
}

/** The text being edited, and the stored version that it takes into account. A save expects that version. */
export function useMerge(initialText: string, stored: Stored | undefined) {
  const [start, setStart] = useState({ text: initialText, base: stored?.base, merges: 0 })
  const [text, setText] = useState(start.text)
  const latest = stored?.latest
  // An overlay's rollout adds a revision with the same text, which leaves nothing to merge.
  const base = latest && latest.yaml === start.base?.yaml ? latest : start.base
  const edited = start.merges > 0 ? start.base : stored?.edited

  return {
    text,
    setText,
    start,
    expected: stored && edited && base && expectation(stored.key, edited, base),
    /** Set while another operator's save has not been merged. */
    incoming:
      base && latest && versionOf(latest) !== versionOf(base)
        ? {
            revision: latest.revision > 0n ? nameOf(latest) : undefined,
            number: latest.revision,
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
