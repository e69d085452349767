import type { KeyboardEvent } from 'react'

const rowsOf = (table: Element | null | undefined) => [...(table?.querySelectorAll<HTMLElement>('tbody > tr') ?? [])]

/** Focuses what Enter should open, and never a button: a row's buttons change things. */
function focusRow(row: HTMLElement | undefined) {
  ;(row?.querySelector<HTMLElement>('a[href]') ?? row)?.focus()
}

/** Moves the focus by `step` rows in the table that has it, or else to the first row of the page's first table. */
export function moveRow(step: 1 | -1) {
  const focused = document.activeElement
  const rows = rowsOf(focused?.closest('.table-scroll') ?? document.querySelector('main .table-scroll'))
  const current = rows.findIndex((row) => row.contains(focused))
  focusRow(rows[current < 0 ? 0 : current + step])
}

export function toggleRow() {
  document.activeElement?.closest('tbody > tr')?.querySelector<HTMLElement>('[data-layout=select] input')?.click()
}

/** The arrow keys, Home and End of a table. */
export function onTableKeyDown(event: KeyboardEvent<HTMLElement>) {
  const { key, currentTarget: table } = event
  // React also passes on the events of a dialog that a row has opened.
  if (!table.contains(event.target as Node) || event.altKey || event.ctrlKey || event.metaKey) return
  if (key === 'ArrowDown' || key === 'ArrowUp') moveRow(key === 'ArrowDown' ? 1 : -1)
  else if (key === 'Home' || key === 'End') focusRow(rowsOf(table).at(key === 'Home' ? 0 : -1))
  else return
  event.preventDefault()
}
