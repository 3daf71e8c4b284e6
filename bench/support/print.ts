/** Prints the findings of a case to the terminal. */
import type { AimResult, Findings, Table } from './case.js'

export function printFindings(title: string, { tables, aims, remarks = [] }: Findings): void {
  console.log(`\n${title}`)
  for (const table of tables) printTable(table)
  if (aims.length > 0) console.log('')
  for (const result of aims) console.log(formatAim(result))
  for (const remark of remarks) console.log(`  ${remark}`)
}

function formatAim({ aim, figure, verdict }: AimResult): string {
  return `  ${verdict === 'missed' ? 'MISSED' : verdict.padEnd(6)}  ${aim}: ${figure}`
}

function printTable({ title, columns, rows }: Table): void {
  const lines = [['', ...columns], ...rows]
  const widths = lines[0]?.map((_, i) => Math.max(...lines.map((cells) => cells[i]?.length ?? 0))) ?? []
  console.log(`\n  ${title}`)
  for (const cells of lines) {
    const paddedCells = cells.map((cell, i) =>
      i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0),
    )
    console.log(`  ${paddedCells.join('  ')}`)
  }
}
