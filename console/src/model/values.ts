import { dsvFormat } from 'd3-dsv'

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

const duplicate = (items: string[]) => {
  const seen = new Set<string>()
  return items.find((item) => seen.size === seen.add(item).size)
}

/** Why the sheet cannot become a map without losing something. */
export function sheetProblem({ names, rows }: Sheet): string | undefined {
  const [key, name] = [duplicate(rows.map((row) => row.key)), duplicate(names)]
  if (rows.some((row) => row.key === '')) return 'A row has no key.'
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

/** Reads CSV, or cells that were copied from a spreadsheet. Throws an error that names what is wrong. */
export function parseSheet(input: string, by: string, known: string[]): Sheet {
  const text = input.replace(/^\uFEFF/, '').replace(/^sep=.\r?\n/i, '')
  const firstLine = /\S.*/.exec(text)?.[0] ?? ''
  const delimiter = ['\t', ';', ',', '|'].find((it) => firstLine.includes(it)) ?? ','
  const [header = [], ...lines] = dsvFormat(delimiter)
    .parseRows(text)
    .map((line) => line.map((cell) => cell.trim()))
    .filter((line) => line.some(Boolean))
  const abbreviates = (title: string) => words(title).every((word) => words(by).includes(word))
  const candidates = header.filter(abbreviates)
  const keyAt = header.includes(by) || candidates.length !== 1 ? header.indexOf(by) : header.findIndex(abbreviates)
  if (keyAt < 0) throw new Error(`The first line must have the headers, and one of them must be ${by}.`)
  const others = <T>(cells: T[]) => cells.filter((_, index) => index !== keyAt)
  const sheet = {
    names: others(header).map((title) => known.find((name) => name.toLowerCase() === title.toLowerCase()) ?? title),
    rows: lines.map((line, index) => {
      if (line.length !== header.length) {
        throw new Error(`Row ${index + 1} has ${line.length} cells, and the header has ${header.length}.`)
      }
      const rounded = line.find((cell) => /^\d[.,]\d+E\+\d+$/.test(cell))
      if (rounded) throw new Error(`The spreadsheet has rounded ${rounded} in row ${index + 1}. Format it as text.`)
      return { key: line[keyAt] ?? '', cells: others(line).map((cell) => cell || undefined) }
    }),
  }
  const problem = sheetProblem(sheet)
  if (problem) throw new Error(problem)
  return sheet
}
