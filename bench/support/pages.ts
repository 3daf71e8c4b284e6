/** The pages that a report writes: charts for users, and the aims and every figure for contributors. */
import type { Case, AimResult, Findings, Table } from './case.js'

/** When and where a case was measured. */
export interface Circumstances {
  readonly command: string
  readonly date: string
  readonly versions: string
  readonly machine: string
}

export interface Result {
  readonly runInfo: Circumstances
  readonly findings: Findings
}

const BETWEEN = /(?<=<!-- figures -->\n)[^]*(?=<!-- end of figures -->)/
const SUMMARY = /^Of \d+ aims, \d+ are met, \d+ tied and \d+ missed/m
const CELLS = { met: 'yes', tie: 'tie', missed: '**no**' }

/** The page with a new section for each case that was measured here; each other case keeps the section that it has. */
export function renewed(
  page: string,
  cases: readonly Case[],
  sectionOf: (one: Case) => string | undefined,
): string {
  const old = BETWEEN.exec(page)?.[0].split(/^(?=## )/m) ?? []
  const sections = cases.flatMap(
    (one) => sectionOf(one) ?? old.find((text) => text.startsWith(`## ${one.title}\n`))?.trim() ?? [],
  )
  const next = page.replace(BETWEEN, () => `\n${sections.join('\n\n')}\n\n`)
  const cells = next.match(/(?<= \| )(?:yes|tie|\*\*no\*\*)(?= *\|$)/gm) ?? []
  const count = (verdict: AimResult['verdict']): number =>
    cells.filter((cell) => cell === CELLS[verdict]).length
  const counts = `${count('met')} are met, ${count('tie')} tied and ${count('missed')} missed`
  return next.replace(SUMMARY, `Of ${cells.length} aims, ${counts}`)
}

/** The section of the manual: the method and the charts. A case without charts has none. */
export function pictures(
  { title, description }: Case,
  { remarks = [], charts }: Findings,
): string | undefined {
  if (charts.length === 0) return undefined
  const images = charts.map((chart) => `![${chart.title}](benchmarks/${chart.file}.svg)`)
  return [`## ${title}`, description, ...remarks, ...images].join('\n\n')
}

/** The aims and their verdicts, with the method unless the manual has it. */
export function aims({ title, description }: Case, { aims, remarks = [], charts }: Findings): string {
  const table = ['| aim | found | met |', '| --- | --- | --- |', ...aims.map(row)].join('\n')
  const method = charts.length === 0 ? [description, ...remarks] : []
  return [`## ${title}`, ...method, ...(aims.length > 0 ? [table] : [])].join('\n\n')
}

function row({ aim, figure, verdict }: AimResult): string {
  return `| ${aim} | ${figure} | ${CELLS[verdict]} |`
}

/** All that was measured, with what it was measured by. */
export function figures({ title }: Case, { runInfo, findings }: Result): string {
  const { command, date, versions, machine } = runInfo
  const how = `\`${command}\` on ${date}, ${machine}: ${versions}.`
  return [`## ${title}`, how, ...findings.tables.map(markdown)].join('\n\n')
}

function markdown({ title, columns, rows }: Table): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  const rule = line(['---', ...columns.map(() => '--:')])
  return [`**${title}**`, '', line(['', ...columns]), rule, ...rows.map(line)].join('\n')
}
