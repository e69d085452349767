const PREFIX = 'secret/'

/** The name that previews, approvals and rollouts take in place of a family's. */
export const secretKey = (name: string) => PREFIX + name

/** The name of the secret that `family` stands for, or `undefined` for any other. */
export const secretName = (family: string) => (family.startsWith(PREFIX) ? family.slice(PREFIX.length) : undefined)

/** What a rollout of several families delivers. */
export const deliveredKind = (family: string) => (secretName(family) ? 'secret' : 'overlay')

/** No header may end in a line break. A value of several lines, such as a PEM key, stays whole. */
export function secretValue(text: string): string {
  const line = text.trimEnd()
  return line.includes('\n') ? text : line
}
