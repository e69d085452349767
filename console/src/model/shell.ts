/** Quotes one argument for a POSIX shell. */
export const shellQuote = (value: string) =>
  /^[\w./:@-]+$/.test(value) ? value : `'${value.replaceAll("'", `'\\''`)}'`
