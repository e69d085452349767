const CATEGORIES = new Map([
  ['logs', 'Collect logs'],
  ['metrics', 'Collect metrics'],
  ['filter', 'Filter'],
  ['transform', 'Parse and transform'],
  ['backend', 'Send to a backend'],
  ['', 'Other'],
  // Last, because the debug log shows records unmasked.
  ['debug', 'Debug'],
])

/** The chooser's groups in order, without empty ones. */
export function byCategory<T extends { category: string }>(recipes: T[]) {
  const groupOf = ({ category }: T) => (CATEGORIES.has(category) ? category : '')
  return [...CATEGORIES]
    .map(([category, title]) => ({ title, recipes: recipes.filter((recipe) => groupOf(recipe) === category) }))
    .filter((group) => group.recipes.length > 0)
}

/** Whether the recipe reads, filters, transforms or exports logs, so that sample lines can pass through it. */
export const takesLines = ({ category }: { category: string }) =>
  ['logs', 'filter', 'transform', 'backend'].includes(category)
