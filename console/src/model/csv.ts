/** A spreadsheet evaluates a cell that starts with one of these, even in quotes. */
const FORMULA = /^(?:[\t\r\n]|\s*[=+\-@＝＋－＠])/

const cell = (value: string) => `"${(FORMULA.test(value) ? `'${value}` : value).replaceAll('"', '""')}"`

export type CsvValue = string | number | bigint

/** A number is written bare, so that a negative one is not taken for a formula and made text. */
export const csvLine = (values: CsvValue[]) =>
  `${values.map((value) => (typeof value === 'string' ? cell(value) : String(value))).join(',')}\r\n`

/** As `csvLine`, for a file that the server reads again. It takes `="-1"` for `-1`, and a spreadsheet shows that as text. */
export function valuesLine(values: string[]): string {
  const exact = (value: string) => (FORMULA.test(value) && !value.includes('"') ? `"=""${value}"""` : cell(value))
  return `${values.map(exact).join(',')}\r\n`
}
