/** Parses one `key=value` a line. */
export function parseLabels(text: string): Record<string, string> {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.indexOf('=')
      const key = line.slice(0, Math.max(at, 0)).trim()
      if (key === '') throw new Error(`"${line.trim()}" is not a label. Write key=value.`)
      return [key, line.slice(at + 1).trim()]
    }),
  )
}

export const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean)

/** Reads a proto map. An agent may use a key such as `constructor`. */
export const lookup = (map: Record<string, string>, key: string) => (Object.hasOwn(map, key) ? map[key] : undefined)
