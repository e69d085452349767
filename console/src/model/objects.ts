/** The kinds of object that have an editor. */
export type Kind = 'family' | 'overlay' | 'plan' | 'policy'

/** The name of an object in ApplyRequest's `expectedRevisions` or `expectedVersions`. */
export function objectKey(kind: string, name: string): string {
  if (kind === 'budget') return kind
  return kind === 'family' ? name : `${kind}/${name}`
}

export const hasRevisions = (kind: string) => kind === 'family' || kind === 'overlay'

/** Makes Apply refuse to overwrite anything but `edited` at the version that the user has seen. */
export function expectations(objects: { kind: string; name: string }[], edited?: { key: string; version: bigint }) {
  const expected = (revisioned: boolean) =>
    Object.fromEntries(
      objects
        .filter(({ kind }) => hasRevisions(kind) === revisioned)
        .map(({ kind, name }) => objectKey(kind, name))
        .map((key) => [key, key === edited?.key ? edited.version : 0n]),
    )
  return { expectedRevisions: expected(true), expectedVersions: expected(false) }
}
