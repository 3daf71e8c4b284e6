import Table from 'cli-table3'
import pc from 'picocolors'
import { print } from './print.js'
import { visible } from './text.js'

const NOTHING = ''
/** No lines around the cells: what is copied from a terminal is the text alone. */
const PLAIN = Object.fromEntries(
  [
    ...['top', 'top-mid', 'top-left', 'top-right', 'bottom', 'bottom-mid', 'bottom-left', 'bottom-right'],
    ...['left', 'left-mid', 'mid', 'mid-mid', 'right', 'right-mid', 'middle'],
  ].map((part) => [part, NOTHING]),
)

/** Formats aligned columns for a terminal. The cells may contain untrusted text. */
export function tableText(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const table = new Table({
    head: head.map((title) => pc.dim(title)),
    chars: PLAIN,
    style: { 'padding-left': 0, 'padding-right': 2, head: [], border: [] },
  })
  table.push(...rows.map((cells) => cells.map(visible)))
  return table.toString()
}

/** Prints tab-separated lines, without headings. */
export function printRows(rows: readonly (readonly string[])[]): void {
  for (const cells of rows) print(cells.map(visible).join('\t'))
}
