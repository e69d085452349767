import { diff3Merge } from 'node-diff3'

/** The lines of a conflict's three markers, from 1. */
export interface Conflict {
  start: number
  middle: number
  end: number
}

export type Side = 'mine' | 'theirs' | 'both'

const [START, MIDDLE, END] = ['<<<<<<<', '=======', '>>>>>>>'] as const

const linesOf = (text: string) => text.replace(/\n$/, '').split('\n')

/** Merges two edits of `base` by line. Where they conflict, the result has both between markers, as in Git. */
export function mergeTexts(mine: string, base: string, theirs: string, theirName: string): string {
  const lines = diff3Merge(linesOf(mine), linesOf(base), linesOf(theirs)).flatMap(({ ok, conflict }) =>
    conflict ? [`${START} your edit`, ...conflict.a, MIDDLE, ...conflict.b, `${END} ${theirName}`] : ok,
  )
  return `${lines.join('\n')}\n`
}

export function findConflicts(text: string): Conflict[] {
  const conflicts: Conflict[] = []
  let [start, middle] = [0, 0]
  text.split('\n').forEach((line, index) => {
    if (line.startsWith(START)) [start, middle] = [index + 1, 0]
    else if (line === MIDDLE && start > 0) middle = index + 1
    else if (line.startsWith(END) && middle > 0) {
      conflicts.push({ start, middle, end: index + 1 })
      start = middle = 0
    }
  })
  return conflicts
}

/** The lines that replace a conflict and its markers. */
export function resolution(text: string, { start, middle, end }: Conflict, side: Side): string[] {
  const lines = text.split('\n')
  const mine = side === 'theirs' ? [] : lines.slice(start, middle - 1)
  const theirs = side === 'mine' ? [] : lines.slice(middle, end - 1)
  return [...mine, ...theirs]
}
