import Table from 'cli-table3'
import pc from 'picocolors'
import { print } from './print.js'
import { escapeUnprintable } from './text.js'

/** Tables have no borders, so that text copied from the terminal contains only the cells. */
const NO_BORDERS = Object.fromEntries(
  [
    ...['top', 'top-mid', 'top-left', 'top-right', 'bottom', 'bottom-mid', 'bottom-left', 'bottom-right'],
    ...['left', 'left-mid', 'mid', 'mid-mid', 'right', 'right-mid', 'middle'],
  ].map((borderName) => [borderName, '']),
)

/** Formats aligned columns for a terminal. The cells may contain untrusted text. */
export function formatTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const table = new Table({
    head: head.map((title) => pc.dim(title)),
    chars: NO_BORDERS,
    style: { 'padding-left': 0, 'padding-right': 2, head: [], border: [] },
  })
  table.push(...rows.map((cells) => cells.map(escapeUnprintable)))
  return table.toString()
}

/** Prints tab-separated lines, without headings. */
export function printRows(rows: readonly (readonly string[])[]): void {
  for (const cells of rows) print(cells.map(escapeUnprintable).join('\t'))
}
