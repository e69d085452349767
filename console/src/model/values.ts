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
