/** Renders the page that `--figures` writes, with detailed figures for each lock, latch and semaphore. */
import { titleOf } from '../runner/deployments.js'
import { handOverTimes } from '../workloads/hand-overs.js'
import { measuresByFaultAndLock, faultOf, lossSignalTimes, totals, type Measures } from './measures.js'
import { overlapsOf } from '../checks/overlaps.js'
import { formatNumber, formatMs, renderTable, type DeploymentResult } from './report-page.js'

const COLUMN_LEGEND = `- **sections**: critical sections that began between this fault and the next.
- **overlap**: unexplained time with two holders, or with too many permits in use.
- **by force**: overlap after the holder's key was removed, including by \`FLUSHALL\` and eviction. The holder finds out at its next renewal or its deadline.
- **expected**: overlap with another of the causes that the safety report lists.
- **late writes**: writes sent while the lease was held, and acknowledged after it ended.
- **lost updates**: updates overwritten by a holder that had not read them.
- **signal**: the latest loss signal, before (−) or after (+) the earliest time at which another caller could be granted the lock. It is positive only if the process stalled, or by up to 8 ms, because shorter stalls are not detected.
- **idle**: the longest time for which the lock was unheld between the end of the fault and the next grant.
- **left-overs**: holds and queue entries that stayed on the server too long after their calls had ended.

An explained overlap counts under the fault that caused it.

The last five rows of each table have no loss signals or writes, and all workers share the objects of the last two. In these rows, **sections** counts rounds, and **overlap** is the time for which a latch was open early or too many permits were in use. **idle** is the longest time from the last count-down or the release until the waiter continued, including time under faults. **left-overs** counts latches that did not open and permits that did not come back.`

/** Returns the figures page as Markdown. */
export function renderFigures(results: readonly DeploymentResult[]): string {
  const sections = results.flatMap((result) => [
    `## ${titleOf(result)}`,
    '',
    ...renderOverlapList(result),
    ...renderFaultTables(measuresByFaultAndLock(result.history)),
  ])
  return `${['# Figures of a safety run', '', renderTotalsTable(results), '', COLUMN_LEGEND, '', ...sections].join('\n').trimEnd()}\n`
}

/** Returns the table of totals, with one row for each deployment. */
function renderTotalsTable(results: readonly DeploymentResult[]): string {
  const headings = [
    ...['deployment', 'sections', 'nested', 'faults', 'not granted', 'writes', 'late', 'refused by a fence'],
    ...['hand-over time, ms: p50, p99, max', 'loss signals, ms: p50, p99, max'],
  ]
  return renderTable(headings, results.map(renderTotalsRow))
}

function renderTotalsRow(result: DeploymentResult): readonly string[] {
  const { sections, nested, faults, refusals, writes } = totals(result.history)
  const refusalCount = [...refusals.values()].reduce((sum, count) => sum + count, 0)
  const counts = [sections, nested, faults, refusalCount, writes.inTime, writes.late, writes.refused]
  return [
    titleOf(result),
    ...counts.map((count) => count.toLocaleString('en')),
    ...[handOverTimes(result.history), lossSignalTimes(result.history)].map((percentiles) =>
      percentiles === undefined
        ? ''
        : [percentiles.p50, percentiles.p99, percentiles.max].map(formatNumber).join(', '),
    ),
  ]
}

/** Lists every overlap with its time, key and calls, so that it can be found in the history. */
function renderOverlapList({ history }: DeploymentResult): string[] {
  const lines = overlapsOf(history).map((overlap) => {
    const { key, from, to, calls, cause } = overlap
    const callList = calls.length === 0 ? '' : ` (${calls.join(', ')})`
    const causeLabel = cause === undefined ? '**unexplained**' : `${cause.why} at ${cause.lostAt.toFixed(0)}`
    return `- At ${from.toFixed(0)}, ${formatMs(to - from)} on ${key}${callList}: ${causeLabel}; ${faultOf(history, overlap)}`
  })
  return lines.length === 0 ? [] : ['### Overlaps', '', ...lines, '']
}

function renderFaultTables(rows: readonly Measures[]): string[] {
  return [...new Set(rows.map(({ fault }) => fault))].flatMap((fault) => {
    const faultRows = rows.filter((row) => row.fault === fault)
    return [
      `### ${fault} (${String(faultRows[0]?.times ?? 0)} times)`,
      '',
      '| object | sections | overlap | by force | expected | late writes | lost updates | losses | signal | idle | left-overs |',
      '| --- | --: | --: | --: | --: | --: | --: | --: | --: | --: | --: |',
      ...faultRows.map(
        (row) =>
          `| ${[row.lock, row.sections, formatMs(row.overlapMs), formatMs(row.forcedMs), formatMs(row.expectedMs), row.lateWrites, row.lostUpdates, row.losses, formatOptionalMs(row.latestSignalMs), formatOptionalMs(row.idleMs), row.leftOvers].join(' | ')} |`,
      ),
      '',
    ]
  })
}

function formatOptionalMs(value: number | undefined): string {
  return value === undefined ? '' : formatMs(value)
}
