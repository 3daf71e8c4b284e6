/** Renders the Markdown report of a run, which is kept in `safety/report.md`. */
import { titleOf, type Deployment } from '../runner/deployments.js'
import { inapplicableChecks } from '../checks/checker.js'
import { summariseCauses } from './cause-summary.js'
import { CHECKS, type Check, type Finding } from '../checks/findings.js'
import { measuresByFaultAndLock, faultOf, totals } from './measures.js'
import { overlapsOf, totalMs, type Overlap } from '../checks/overlaps.js'
import { CAUSES } from '../checks/causes.js'
import { LONGEST_TTL_MS } from '../worker/plan.js'
import type { TopologyName } from '../topologies/topology.js'
import type { History } from '../history/history.js'

/** The inputs of the report other than the deployments' results. */
export interface ReportInputs {
  readonly command: string
  /** The date of the run, such as `2026-01-31`. */
  readonly date: string
  /**
   * The Markdown section on known limits: scenarios in which two holders are expected, and their remedies.
   */
  readonly knownLimits: string
  readonly mutants: readonly {
    readonly name: string
    readonly description: string
    readonly topology?: TopologyName | undefined
    readonly detected: boolean
  }[]
  /** The deployments that crashed, were cut short or had not finished when the page was written. */
  readonly unfinished?: readonly UnfinishedDeployment[] | undefined
  /** The previous contents of the report file. */
  readonly before?: string | undefined
}

/** A deployment whose test crashed, was interrupted or is still running. */
export interface UnfinishedDeployment extends Deployment {
  /** A short description of why the deployment did not finish. */
  readonly reason: string
}

/** The history and findings of one deployment. */
export interface DeploymentResult extends Deployment {
  readonly description: string
  readonly server: string
  readonly history: History
  readonly findings: readonly Finding[]
}

const INTRODUCTION = `Worker processes compete for every kind of lock while faults are injected.
[The README](README.md) explains the method and how to get detailed figures.`

const MATRIX_LEGEND = `Each cell shows the longest time, in milliseconds, that an object stayed unheld after the fault ended, including
time under later faults. No TTL in the run exceeds ${String(LONGEST_TTL_MS / 1_000)} s. An empty cell means that the fault was not injected there.

"two" gives the total time of the overlaps that the fault caused, and [their cause](#causes-of-overlaps).
Unexplained overlaps are bold, and count under the last fault before them.
A column combines all \`acks\` settings, or all databases.`

const OVERLAP_DEFINITION = `An overlap is a span with two holders, too many permits or a
latch that opened early. It is explained if an injected fault had removed that key or lost a write to it, within
[the documented limits](../docs/guarantees.md#what-happens-when-something-goes-wrong). Explained overlaps fail no
check, so the table can have two-holder cells (marked "two") even if every check passes.`

/** Returns the report as Markdown. */
export function renderReport(results: readonly DeploymentResult[], inputs: ReportInputs): string {
  const servers = [...new Set(results.map(({ server }) => server))]
  const blocks = [
    '# Safety report',
    INTRODUCTION,
    `\`${inputs.command}\` wrote this page on ${inputs.date}, with ${new Intl.ListFormat('en-GB').format([...servers, `Node ${process.versions.node}`])}.`,
    `**Overlaps: ${formatOverlapCounts(results.flatMap(({ history }) => overlapsOf(history)))}.** ${OVERLAP_DEFINITION}`,
    renderUnfinished(inputs),
    renderChecks(results, inputs),
    '## Results by fault',
    renderDeployments(results),
    MATRIX_LEGEND,
    renderFaultMatrix(results),
    '## Causes of overlaps',
    renderCauses(results),
    renderMutantsSection(inputs),
    LIMITS_HEADING,
    inputs.knownLimits,
  ]
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`
}

const MUTANTS_HEADING = '## Mutants'
const LIMITS_HEADING = '## Known limits'

/** Renders the mutant results. A run without mutants keeps this section from the previous report. */
function renderMutantsSection({ mutants, command, date, before = '' }: ReportInputs): string {
  const [, previousText = ''] = before.split(`${MUTANTS_HEADING}\n`)
  const [previousSection = ''] = previousText.split(LIMITS_HEADING)
  if (mutants.length === 0 && previousSection !== '')
    return `${MUTANTS_HEADING}\n${previousSection.trimEnd()}`
  if (mutants.length === 0) return `${MUTANTS_HEADING}\n\nNo mutants were run.`
  const undetectedMutants = mutants.filter(({ detected }) => !detected)
  const detectedRatio = `${String(mutants.length - undetectedMutants.length)} of ${String(mutants.length)}`
  return [
    MUTANTS_HEADING,
    `\`${command}\` detected ${detectedRatio} [deliberately broken locks](mutants/mutants.ts) on ${date}.`,
    ...undetectedMutants.map(
      ({ name, description, topology = 'single' }) =>
        `**Not detected** on ${topology}: ${name} (${description}).`,
    ),
  ].join('\n\n')
}

const DATABASES: readonly TopologyName[] = ['postgres', 'mariadb', 'mysql']

/**
 * Groups the results by their column in the report table. PostgreSQL, MariaDB and MySQL share one column,
 * because they run the same store code under the same faults.
 */
function groupByColumn(
  results: readonly DeploymentResult[],
): ReadonlyMap<string, readonly DeploymentResult[]> {
  const columnNameOf = ({ topology }: DeploymentResult): string =>
    DATABASES.includes(topology) ? 'databases' : topology
  return new Map(
    results
      .map(columnNameOf)
      .map((name) => [name, results.filter((result) => columnNameOf(result) === name)]),
  )
}

function renderDeployments(results: readonly DeploymentResult[]): string {
  const lines = [...groupByColumn(results)].map(([name, deployments]) => {
    const totalsPerDeployment = deployments.map(({ history }) => totals(history))
    const holdCount = totalsPerDeployment.reduce((sum, { sections, nested }) => sum + sections + nested, 0)
    return `- **${name}** (${holdCount.toLocaleString('en')} holds): ${deployments[0]?.description ?? ''}${describeInapplicableChecks(deployments)}`
  })
  return lines.join('\n')
}

function describeInapplicableChecks([firstResult]: readonly DeploymentResult[]): string {
  const inapplicableCheckNames =
    firstResult === undefined ? [] : inapplicableChecks(firstResult.history.config)
  return inapplicableCheckNames.length === 0
    ? ''
    : `. Checks that do not apply: ${inapplicableCheckNames.map((name) => `\`${name}\``).join(', ')}`
}

/**
 * Renders a table with a row for each fault and a column for each topology. Each cell shows the longest time
 * for which a lock stayed unheld after that fault.
 */
function renderFaultMatrix(results: readonly DeploymentResult[]): string {
  if (results.length === 0) return ''
  const resultsByColumn = groupByColumn(results)
  const columns = [...resultsByColumn.values()].map(renderColumnCells)
  const faults = [...new Set(columns.flatMap((cells) => [...cells.keys()]))].sort()
  const rows = faults.map((fault) => [fault, ...columns.map((cells) => cells.get(fault) ?? '')])
  return renderTable(['fault', ...resultsByColumn.keys()], rows)
}

/** Returns the cell texts of one table column, keyed by fault name. */
function renderColumnCells(deployments: readonly DeploymentResult[]): ReadonlyMap<string, string> {
  const rows = deployments.flatMap(({ history }) => measuresByFaultAndLock(history))
  const overlaps = deployments.flatMap(({ history }) =>
    overlapsOf(history).map((overlap) => ({ ...overlap, fault: faultOf(history, overlap) })),
  )
  const renderCell = (fault: string): string => {
    const idleTimesMs = rows.filter((row) => row.fault === fault).flatMap(({ idleMs }) => idleMs ?? [])
    const longestIdleText = idleTimesMs.length === 0 ? [] : [formatNumber(Math.max(...idleTimesMs))]
    return [
      ...longestIdleText,
      ...formatOverlapsByCause(overlaps.filter((overlap) => overlap.fault === fault)),
    ].join('; ')
  }
  const faults = new Set([...rows, ...overlaps].map(({ fault }) => fault))
  return new Map([...faults].map((fault) => [fault, renderCell(fault)]))
}

function formatOverlapsByCause(overlaps: readonly Overlap[]): string[] {
  return [...new Set(overlaps.map(({ cause }) => cause?.why))].map((causeName) => {
    const label = `two ${formatNumber(totalMs(overlaps.filter(({ cause }) => cause?.why === causeName)))}`
    return causeName === undefined ? `**${label} (unexplained)**` : `${label} (${causeName})`
  })
}

/**
 * Lists each kind of data loss that occurred, with the mutual-exclusion violations that it caused in each
 * deployment.
 */
function renderCauses(results: readonly DeploymentResult[]): string {
  const summaries = results.flatMap((result) =>
    summariseCauses(result.history).map((summary) => ({ title: titleOf(result), ...summary })),
  )
  if (summaries.length === 0) return 'None were seen.'
  return [...new Set(summaries.map(({ why }) => why))]
    .map((why) => {
      const { description, why: reason, remedy } = CAUSES[why]
      const deploymentSummaries = summaries
        .filter((item) => item.why === why && item.overlaps > 0)
        .map(
          ({ title, overlaps, ms: length }) =>
            `${title}: ${pluralise(overlaps, 'overlap')}, ${formatMs(length)}`,
        )
      return `- **${why}**: ${description}; ${reason}. Remedy: ${remedy}. (${deploymentSummaries.join('; ') || 'No overlap'})`
    })
    .join('\n')
}

/**
 * Formats the number and total duration of mutual-exclusion violations (overlaps). Violations caused by an
 * injected fault are counted separately from unexplained ones.
 */
export function formatOverlapCounts(overlaps: readonly Overlap[]): string {
  const formatSubset = (subset: readonly Overlap[], label: string): string =>
    `${String(subset.length)} ${label}${subset.length === 0 ? '' : ` (${formatMs(totalMs(subset))} in all)`}`
  const unexplained = overlaps.filter(({ cause }) => cause === undefined)
  const explained = overlaps.filter(({ cause }) => cause !== undefined)
  return `${formatSubset(unexplained, 'unexplained')}, ${formatSubset(explained, 'explained')}`
}

function renderUnfinished({ unfinished: deployments = [] }: ReportInputs): string {
  if (deployments.length === 0) return 'Every deployment finished.'
  const lines = deployments.map((deployment) => `- ${titleOf(deployment)}: ${deployment.reason}`)
  return `**These deployments did not finish:**\n\n${lines.join('\n')}`
}

/** Summarises the checks, naming only those that failed. */
function renderChecks(
  results: readonly DeploymentResult[],
  { unfinished: unfinishedDeployments = [] }: ReportInputs,
): string {
  if (results.length === 0) return ''
  const allChecks = Object.keys(CHECKS) as Check[]
  const failedCheckLines = allChecks.flatMap((check) => {
    const failingDeployments = results.flatMap((result) => {
      const count = result.findings.filter((finding) => finding.check === check).length
      return count === 0 ? [] : `${titleOf(result)}: ${pluralise(count, 'time')}`
    })
    return failingDeployments.length === 0 ? [] : `- ${CHECKS[check]} (${failingDeployments.join('; ')})`
  })
  const checksLink = `[${String(allChecks.length)} checks](checks/findings.ts)`
  const scopeText = unfinishedDeployments.length === 0 ? 'on every deployment' : 'as far as the run got'
  if (failedCheckLines.length === 0) return `Of ${checksLink}, all that apply passed ${scopeText}.`
  return `**Of ${checksLink}, these failed:**\n\n${failedCheckLines.join('\n')}`
}

function pluralise(count: number, noun: string): string {
  return `${String(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** Renders a Markdown table whose first column is left-aligned and whose other columns are right-aligned. */
export function renderTable(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const separatorRow = headings.map((_, column) => (column === 0 ? '---' : '--:'))
  return [headings, separatorRow, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

/** Formats milliseconds with the unit, using one decimal below 100 ms. */
export function formatMs(value: number): string {
  return `${formatNumber(value)} ms`
}

/** Formats a duration in ms without its unit, using one decimal below 100 ms. */
export function formatNumber(value: number): string {
  return value.toFixed(value === 0 || Math.abs(value) >= 100 ? 0 : 1)
}
