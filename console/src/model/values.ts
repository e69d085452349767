import { dsvFormat } from 'd3-dsv'
import { unguard } from './csv'

/** The rows of a family's variables, as a spreadsheet has them. An empty cell leaves its variable undefined. */
export interface Sheet {
  names: string[]
  rows: { key: string; cells: (string | undefined)[] }[]
}

type Values = Map<string, Map<string, string>>

export function toSheet(values: Values): Sheet {
  const names = [...new Set([...values.values()].flatMap((row) => [...row.keys()]))]
  return { names, rows: [...values].map(([key, row]) => ({ key, cells: names.map((name) => row.get(name)) })) }
}

/** Adds an empty column for each name that the sheet lacks. */
export function withColumns(sheet: Sheet, wanted: Iterable<string> = []): Sheet {
  const names = [...new Set([...sheet.names, ...wanted])]
  return { names, rows: sheet.rows.map(({ key, cells }) => ({ key, cells: names.map((_, index) => cells[index]) })) }
}

const duplicate = (items: string[]) => {
  const seen = new Set<string>()
  return items.find((item) => seen.size === seen.add(item).size)
}

/** Why the sheet cannot become a map without losing something. */
export function sheetProblem({ names, rows }: Sheet): string | undefined {
  const [key, name] = [duplicate(rows.map((row) => row.key)), duplicate(names)]
  const keyless = rows.findIndex((row) => row.key === '')
  if (keyless >= 0) return `Row ${keyless + 1} has no key.`
  if (names.includes('')) return 'A column has no header.'
  if (key !== undefined) return `Two rows have the key ${key}.`
  return name === undefined ? undefined : `Two columns have the header ${name}.`
}

export const toValues = ({ names, rows }: Sheet): Values =>
  new Map(
    rows.map(({ key, cells }) => [
      key,
      new Map(names.flatMap((name, index) => (cells[index] === undefined ? [] : [[name, cells[index]] as const]))),
    ]),
  )

const words = (text: string) => text.toLowerCase().split(/[^a-z0-9]+/)

/** The text of a file in UTF-8, in the UTF-16 that a spreadsheet calls "Unicode text", or in Excel's Windows-1252. */
export function decodeSheet(bytes: Uint8Array): string {
  const mark = bytes.subarray(0, 2).join()
  const encoding = mark === '255,254' ? 'utf-16le' : mark === '254,255' ? 'utf-16be' : 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    // A file that is partly Unicode is damaged, and a code page would garble the rest of it.
    const isUnicode =
      encoding !== 'utf-8' || /[\x80-\ufffc]/.test(new TextDecoder(encoding, { ignoreBOM: true }).decode(bytes))
    if (!isUnicode) return new TextDecoder('windows-1252').decode(bytes)
    throw new Error('The file is not UTF-8. Save it as "CSV UTF-8", or paste its cells.')
  }
}

function keyColumn(header: string[], by: string): number {
  const abbreviates = (title: string) => words(title).every((word) => words(by).includes(word))
  return header.includes(by) || header.filter(abbreviates).length !== 1
    ? header.indexOf(by)
    : header.findIndex(abbreviates)
}

const filled = (line: string[]) => line.filter(Boolean).length
const isComment = (line: string[]) => /^(#|```)/.test(line[0] ?? '')

/** The header and the lines below it, without titles, comments, code fences and blank lines. */
function findTable(text: string, by: string) {
  // After a closing quote, the parser takes any character for the delimiter.
  const unquoted = text.replace(/"[^"]*"|^#.*/gm, '')
  for (const delimiter of ['\t', ';', ',', '|'].filter((it) => unquoted.includes(it))) {
    // The parser takes a quote literally after a space, and reads an unclosed one to the end of the text.
    const quoted = new RegExp(`(^|[${delimiter}]) *("(?:[^"]|"")*") *(?=[${delimiter}]|$)`, 'gm')
    const all = dsvFormat(delimiter)
      .parseRows(text.replace(quoted, '$1$2'))
      .map((line) => line.map((cell) => cell.trim()))
      .filter((line) => filled(line) > (isComment(line) ? 1 : 0))
    const at = all.findIndex((line) => filled(line) > 1 && !isComment(line) && keyColumn(line, by) >= 0)
    const header = all[at]
    if (!header || all.slice(0, at).some((line) => !isComment(line) && filled(line) >= filled(header))) continue
    const unclosed = new RegExp(`(?:^|[${delimiter}]) *(".{0,30})`, 'm').exec(text.replace(quoted, '$1'))
    if (unclosed) throw new Error(`The quote in ${unclosed[1]} is not closed at the end of its cell.`)
    return { header, lines: all.slice(at + 1) }
  }
  throw new Error(`The first line must have the headers: one must be ${by}, and the others name the variables.`)
}

/** Why a line cannot be what its author meant. Values are never reformatted, so `0,5` stays text. */
function lineProblem(line: string[], key: string, width: number): string | undefined {
  const find = (pattern: RegExp) => line.find((cell) => pattern.test(cell))
  const [rounded, failed] = [find(/^\d[.,]\d+E\+[1-9]\d+$/), find(/^#(N\/A|[A-Z/0]+[!?])$/)]
  if (failed) return `has the formula error ${failed}. Fix it in the spreadsheet`
  if (isComment(line)) return 'begins with #, so it could be a comment or a row. Remove the line or the #'
  if (line.length !== width) return `has ${line.length} cells, and the header has ${width}`
  if (rounded) return `has ${rounded}, which the spreadsheet has rounded. Format it as text`
  if (/[\t\r\n]/.test(key) || find(/(?![\t\r\n])[\p{Cc}\p{Bidi_Control}\u200B\uFFFD]/u))
    return 'has an invisible character. Type the cell again'
  if (/^(grand )?totals?$/i.test(key) && line.includes('')) return 'looks like a row of totals. Remove it'
  return undefined
}

/** Reads CSV, or cells that were copied from a spreadsheet. Throws an error that names what is wrong. */
export function parseSheet(input: string, by: string, known: string[]): Sheet {
  const { header, lines } = findTable(input.replace(/^\uFEFF/, '').replace(/^sep=.\r?\n/i, ''), by)
  if (lines.length === 0) throw new Error('There are no rows below the headers.')
  const keyAt = keyColumn(header, by)
  const kept = header.map((title, at) => at !== keyAt && (title !== '' || lines.some((line) => line[at])))
  const others = <T>(cells: T[]) => cells.filter((_, at) => kept[at])
  const sheet = {
    names: others(header).map((title) => known.find((name) => name.toLowerCase() === title.toLowerCase()) ?? title),
    rows: lines.map((line, index) => {
      const key = line[keyAt] ?? ''
      const problem = lineProblem(line, key, header.length)
      if (problem) throw new Error(`Row ${index + 1} ${problem}.`)
      return { key: unguard(key), cells: others(line).map((cell) => unguard(cell) || undefined) }
    }),
  }
  const problem = sheetProblem(sheet)
  if (problem) throw new Error(problem)
  return sheet
}
