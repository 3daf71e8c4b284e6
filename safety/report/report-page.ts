/** Renders the Markdown report of a run, which is kept in `safety/report.md`. */
import { titleOf, type Deployment } from '../runner/deployments.ts'
import { CHECKS, type Check, type Finding } from '../checks/findings.ts'
import { totalMs, type Overlap } from '../checks/overlaps.ts'
import { CAUSES } from '../checks/causes.ts'
import type { TopologyName } from '../topologies/topology.ts'
import type { HistorySummary } from './history-summary.ts'

/** The inputs of the report other than the deployments' results. */
export interface ReportInputs {
  readonly command: string
  /** Holdfast's version. */
  readonly version: string
  /** The date of the run, such as `2026-01-31`. */
  readonly date: string
  /**
   * The Markdown section on known limits: scenarios in which two holders are expected, and their remedies.
   */
  readonly knownLimits: string
  /** The deployments that crashed, were cut short or had not finished when the page was written. */
  readonly unfinished?: readonly UnfinishedDeployment[] | undefined
}

/** A deployment whose test crashed, was interrupted or is still running. */
export interface UnfinishedDeployment extends Deployment {
  /** A short description of why the deployment did not finish. */
  readonly reason: string
}

/** The figures and findings of one deployment. */
export interface DeploymentResult extends Deployment, HistorySummary {
  readonly description: string
  readonly server: string
  readonly findings: readonly Finding[]
}

const INTRODUCTION = `Worker processes compete for every kind of lock while faults are injected.
[The README](README.md) explains the method.`

const OVERLAP_DEFINITION = `An overlap is a span with two holders, too many permits or a
latch that opened early. It is explained if an injected fault had removed that key or lost a write to it, within
[the documented limits](../docs/reference/guarantees.md#what-happens-when-something-goes-wrong). Explained overlaps fail no check.`

/** Returns the report as Markdown. */
export function renderReport(results: readonly DeploymentResult[], inputs: ReportInputs): string {
  const servers = [...new Set(results.map(({ server }) => server))]
  const blocks = [
    '# Safety report',
    INTRODUCTION,
    `These are the results of \`${inputs.command}\` for Holdfast ${inputs.version} on ${inputs.date}, with ${new Intl.ListFormat('en-GB').format([...servers, `Node ${process.versions.node}`])}.`,
    `**Overlaps: ${formatOverlapCounts(results.flatMap(({ overlaps }) => overlaps))}.** ${OVERLAP_DEFINITION}`,
    renderUnfinished(inputs),
    renderChecks(results, inputs),
    '## Deployments',
    renderDeployments(results),
    '## Causes of overlaps',
    renderCauses(results),
    '## Known limits',
    inputs.knownLimits,
  ]
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`
}

const DATABASES: readonly TopologyName[] = ['postgres', 'mariadb', 'mysql']

/**
 * Groups the results by their line in the report. PostgreSQL, MariaDB and MySQL share one line,
 * because they run the same store code under the same faults.
 */
function groupByLine(results: readonly DeploymentResult[]): ReadonlyMap<string, readonly DeploymentResult[]> {
  const lineNameOf = ({ topology }: DeploymentResult): string =>
    DATABASES.includes(topology) ? 'databases' : topology
  return new Map(
    results.map(lineNameOf).map((name) => [name, results.filter((result) => lineNameOf(result) === name)]),
  )
}

function renderDeployments(results: readonly DeploymentResult[]): string {
  const lines = [...groupByLine(results)].map(([name, deployments]) => {
    const holdCount = deployments.reduce((sum, result) => sum + result.holdCount, 0)
    return `- **${name}** (${holdCount.toLocaleString('en')} holds): ${deployments[0]?.description ?? ''}${describeInapplicableChecks(deployments)}`
  })
  return lines.join('\n')
}

function describeInapplicableChecks([firstResult]: readonly DeploymentResult[]): string {
  const inapplicableCheckNames = firstResult?.inapplicableChecks ?? []
  return inapplicableCheckNames.length === 0
    ? ''
    : `. Checks that do not apply: ${inapplicableCheckNames.map((name) => `\`${name}\``).join(', ')}`
}

/**
 * Lists each kind of data loss that occurred, with the mutual-exclusion violations that it caused in each
 * deployment.
 */
function renderCauses(results: readonly DeploymentResult[]): string {
  const summaries = results.flatMap((result) =>
    result.causes.map((summary) => ({ title: titleOf(result), ...summary })),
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

/** Formats milliseconds with the unit, using one decimal below 100 ms. */
export function formatMs(value: number): string {
  return `${value.toFixed(value === 0 || value >= 100 ? 0 : 1)} ms`
}
