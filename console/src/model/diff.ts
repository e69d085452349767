import { structuredPatch } from 'diff'

export interface DiffLine {
  kind: 'added' | 'removed' | 'context' | 'header'
  text: string
}

const TIMEOUT_MS = 1000

/** Classifies the lines of a unified diff. `---` and `+++` name files only before the first hunk. */
export function parseUnified(text: string): DiffLine[] {
  const lines = text.replace(/\n$/, '').split('\n')
  const firstHunk = lines.findIndex((line) => line.startsWith('@@'))
  return (text === '' ? [] : lines).map((line, index) => {
    if (index < firstHunk || line.startsWith('@@')) return { kind: 'header', text: line }
    return { kind: line.startsWith('+') ? 'added' : line.startsWith('-') ? 'removed' : 'context', text: line }
  })
}

export function diffTexts(before: string, after: string): DiffLine[] {
  const patch = structuredPatch('', '', before, after, '', '', { context: 4, timeout: TIMEOUT_MS })
  if (!patch) return [{ kind: 'header', text: 'The texts differ too much to compare.' }]
  const lines = patch.hunks.flatMap((hunk) => [
    `@@ -${hunk.oldStart},${hunk.oldLines} +${hunk.newStart},${hunk.newLines} @@`,
    ...hunk.lines,
  ])
  return parseUnified(lines.join('\n'))
}
