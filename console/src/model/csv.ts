/** A spreadsheet evaluates a cell that starts with one of these, even in quotes. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/

const cell = (value: string) => `"${(FORMULA.test(value) ? `'${value}` : value).replaceAll('"', '""')}"`

export const csvLine = (values: string[]) => `${values.map(cell).join(',')}\r\n`

/** Removes the `'` that `csvLine` puts before a value such as `-1`. */
export const unguard = (value: string) =>
  value.startsWith("'") && FORMULA.test(value.slice(1)) ? value.slice(1) : value
