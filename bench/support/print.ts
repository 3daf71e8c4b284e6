/** Prints the findings of a case to the terminal. */
import type { Claim, Findings, Table } from './case.js'

export function printFindings(title: string, { tables, claims, remarks = [] }: Findings): void {
  console.log(`\n${title}`)
  for (const table of tables) printTable(table)
  if (claims.length > 0) console.log('')
  for (const claim of claims) console.log(line(claim))
  for (const remark of remarks) console.log(`  ${remark}`)
}

function line({ aim, figure, verdict }: Claim): string {
  return `  ${verdict === 'missed' ? 'MISSED' : verdict.padEnd(6)}  ${aim}: ${figure}`
}

function printTable({ title, columns, rows }: Table): void {
  const lines = [['', ...columns], ...rows]
  const widths = lines[0]?.map((_, i) => Math.max(...lines.map((cells) => cells[i]?.length ?? 0))) ?? []
  console.log(`\n  ${title}`)
  for (const cells of lines) {
    const padded = cells.map((cell, i) =>
      i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0),
    )
    console.log(`  ${padded.join('  ')}`)
  }
}
