/** Prints a run's results to the console. */
import { excerpt, inapplicableChecks } from '../checks/checker.ts'
import { summariseCauses } from './cause-summary.ts'
import { CAUSES } from '../checks/causes.ts'
import { CHECKS, type Check, type Finding } from '../checks/findings.ts'
import type { Entry } from '../history/events.ts'
import { totals } from './totals.ts'
import { overlapsOf } from '../checks/overlaps.ts'
import { measureRegrants } from '../checks/liveness.ts'
import { countWriterWaits } from '../checks/starvation.ts'
import { formatMs, formatOverlapCounts } from './report-page.ts'
import type { History } from '../history/history.ts'

const MAX_SHOWN_FINDINGS = 3

/**
 * Prints one line for each check, with history excerpts for failures. Returns the numbers of passed and failed
 * checks.
 */
export function printChecks(
  history: History,
  findings: readonly Finding[],
): { passed: number; failed: number } {
  const counts = { passed: 0, failed: 0 }
  const skippedChecks = inapplicableChecks(history)
  for (const check of Object.keys(CHECKS) as Check[]) {
    const checkFindings = findings.filter((finding) => finding.check === check)
    if (checkFindings.length === 0 && skippedChecks.includes(check)) {
      console.log(`  n/a   ${CHECKS[check]}`)
      continue
    }
    counts[checkFindings.length === 0 ? 'passed' : 'failed'] += 1
    console.log(`${checkFindings.length === 0 ? '  ok  ' : 'FAILED'}  ${CHECKS[check]}`)
    for (const finding of checkFindings.slice(0, MAX_SHOWN_FINDINGS)) printFinding(history, finding)
    if (checkFindings.length > MAX_SHOWN_FINDINGS)
      console.log(
        `        and ${String(checkFindings.length - MAX_SHOWN_FINDINGS)} more findings of this check`,
      )
  }
  return counts
}

/** Prints a finding and the surrounding events, with times in ms relative to the finding. */
function printFinding(history: History, finding: Finding): void {
  console.log(`        ${finding.lock === undefined ? '' : `lock '${finding.lock}': `}${finding.message}`)
  for (const entry of excerpt(history, finding)) console.log(`        ${formatEvent(entry, finding.at)}`)
}

function formatEvent({ t, process, ...rest }: Entry, originMs: number): string {
  const fields = Object.entries(rest).filter(([name, value]) => name !== 'is' && value !== undefined)
  const formattedFields = fields.map(([name, value]) => `${name}=${formatField(name, value, originMs)}`)
  return `${(t - originMs).toFixed(3).padStart(10)}  ${process.padEnd(6)} ${rest.is} ${formattedFields.join(' ')}`
}

/** Formats an event field. Timestamps are shown relative to `originMs`. */
function formatField(name: string, value: unknown, originMs: number): string {
  if ((name === 'until' || name === 'from') && typeof value === 'number') return (value - originMs).toFixed(3)
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** Prints the totals of a run. */
export function printTotals(history: History): void {
  const { sections, nested, faults, processes, refusals, losses, writes } = totals(history)
  console.log(
    `${String(sections)} critical sections (and ${String(nested)} nested ones) by ${String(processes)} processes under ${String(faults)} faults`,
  )
  console.log(`  not granted: ${formatCounts(refusals)}; lost: ${formatCounts(losses)}`)
  console.log(
    `  writes to the resources: ${String(writes.inTime)} in time, ${String(writes.late)} late or unacknowledged` +
      ` (${String(writes.overwritten)} updates overwritten, which fencing tokens prevent),` +
      ` ${String(writes.refused)} refused by a fence`,
  )
  const idleMs = Math.max(0, ...measureRegrants(history).map(({ unexplainedMs }) => unexplainedMs))
  console.log(`  after a fault, a lock stayed idle for at most ${formatMs(idleMs)} without a known cause`)
  for (const { lock, total, judged } of countWriterWaits(history))
    console.log(
      `  starvation on '${lock}': judged ${String(judged)} of ${String(total)} waits of writers or large requests`,
    )
}

/** Prints the overlap counts, and each cause of data loss that occurred with its remedy. */
export function printCauses(history: History): void {
  console.log(`overlaps: ${formatOverlapCounts(overlapsOf(history))}`)
  for (const { why, overlaps, ms: length } of summariseCauses(history)) {
    const { description, remedy } = CAUSES[why]
    console.log(`expected  ${description}: ${String(overlaps)} overlaps, ${formatMs(length)} in all`)
    console.log(`          remedy: ${remedy}`)
  }
}

function formatCounts(counts: ReadonlyMap<string, number>): string {
  const parts = [...counts].map(([label, count]) => `${label} ${String(count)}`)
  return parts.length === 0 ? 'none' : parts.join(', ')
}
