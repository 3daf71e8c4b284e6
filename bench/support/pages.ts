/** Formats benchmark results as the Markdown sections of bench/aims.md and bench/figures.md. */
import type { AimResult, Case, Findings, Table } from './case.js'

/** When, where and how a case was measured. */
export interface RunInfo {
  readonly command: string
  readonly date: string
  readonly versions: string
  readonly machine: string
}

/** The contents of a file in bench/results/. */
export interface SavedResult {
  readonly runInfo: RunInfo
  readonly findings: Findings
}

const GENERATED_PART = /(?<=<!-- figures -->\n)[^]*(?=<!-- end of figures -->)/
const AIM_COUNTS_SENTENCE = /^Of \d+ aims, \d+ are met, \d+ tied and \d+ missed/m
const VERDICT_CELLS = { met: 'yes', tie: 'tie', missed: '**no**' }

/** Replaces the generated part of a page, which lies between two marker comments. */
export function replaceGenerated(page: string, sections: readonly string[]): string {
  return page.replace(GENERATED_PART, () => `\n${sections.join('\n\n')}\n\n`)
}

/** Returns the generated section of a page that has this heading. */
export function findSection(page: string, heading: string): string | undefined {
  const sections = GENERATED_PART.exec(page)?.[0].split(/^(?=## )/m) ?? []
  return sections.find((text) => text.startsWith(`## ${heading}\n`))?.trim()
}

/**
 * Updates a benchmark page with new results. Cases without new results keep their existing sections. The
 * count of met performance targets is recalculated.
 */
export function updatePage(
  page: string,
  cases: readonly Case[],
  sectionOf: (benchCase: Case) => string | undefined,
): string {
  const updatedPage = replaceGenerated(
    page,
    cases.flatMap((benchCase) => sectionOf(benchCase) ?? findSection(page, benchCase.title) ?? []),
  )
  const verdictCells = updatedPage.match(/(?<= \| )(?:yes|tie|\*\*no\*\*)(?= *\|$)/gm) ?? []
  const countVerdicts = (verdict: AimResult['verdict']): number =>
    verdictCells.filter((cell) => cell === VERDICT_CELLS[verdict]).length
  const verdictSummary = `${countVerdicts('met')} are met, ${countVerdicts('tie')} tied and ${countVerdicts('missed')} missed`
  return updatedPage.replace(AIM_COUNTS_SENTENCE, `Of ${verdictCells.length} aims, ${verdictSummary}`)
}

/** Formats a case's section of bench/aims.md: what it measures, and the verdict on each aim. */
export function aimsSection({ title, description }: Case, { aims, remarks = [] }: Findings): string {
  const table = ['| aim | found | met |', '| --- | --- | --- |', ...aims.map(formatAimRow)].join('\n')
  return [`## ${title}`, description, ...remarks, ...(aims.length > 0 ? [table] : [])].join('\n\n')
}

function formatAimRow({ aim, figure, verdict }: AimResult): string {
  return `| ${aim} | ${figure} | ${VERDICT_CELLS[verdict]} |`
}

/** Formats a case's section of bench/figures.md: how it was run, its tables and its charts. */
export function figuresSection({ title }: Case, { runInfo, findings }: SavedResult): string {
  const { command, date, versions, machine } = runInfo
  return [
    `## ${title}`,
    `\`${command}\` on ${date}, ${machine}: ${versions}.`,
    ...findings.tables.map((table) => `**${table.title}**\n\n${markdownTable(table)}`),
    ...findings.charts.map((chart) => `![${chart.title}](charts/${chart.file}.svg)`),
  ].join('\n\n')
}

/** Formats a table, without its title. */
export function markdownTable({ columns, rows }: Omit<Table, 'title'>): string {
  const formatRow = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  const separatorRow = formatRow(['---', ...columns.map(() => '--:')])
  return [formatRow(['', ...columns]), separatorRow, ...rows.map(formatRow)].join('\n')
}
