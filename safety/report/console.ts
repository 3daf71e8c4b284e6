/** Prints a run's results to the console. */
import { excerpt, inapplicableChecks } from '../checks/checker.js'
import { summariseCauses } from './cause-summary.js'
import { CAUSES } from '../checks/causes.js'
import { CHECKS, type Check, type Finding } from '../checks/findings.js'
import { handOverTimes } from '../workloads/hand-overs.js'
import type { Entry } from '../history/events.js'
import { regrants } from '../checks/liveness.js'
import { measures, lossSignalTimes, totals, type Measures } from './measures.js'
import { overlapsOf } from '../checks/overlaps.js'
import { overlapCounts } from './report-page.js'
import type { History } from '../history/history.js'

const SHOWN_FINDINGS = 3

/**
 * Prints one line for each check, with history excerpts for failures. Returns the numbers of passed and failed
 * checks.
 */
export function printChecks(
  history: History,
  findings: readonly Finding[],
): { passed: number; failed: number } {
  const counts = { passed: 0, failed: 0 }
  const empty = inapplicableChecks(history.config)
  for (const check of Object.keys(CHECKS) as Check[]) {
    const found = findings.filter((finding) => finding.check === check)
    if (found.length === 0 && empty.includes(check)) {
      console.log(`  n/a   ${CHECKS[check]}`)
      continue
    }
    counts[found.length === 0 ? 'passed' : 'failed'] += 1
    console.log(`${found.length === 0 ? '  ok  ' : 'FAILED'}  ${CHECKS[check]}`)
    for (const finding of found.slice(0, SHOWN_FINDINGS)) printFinding(history, finding)
    if (found.length > SHOWN_FINDINGS)
      console.log(`        and ${String(found.length - SHOWN_FINDINGS)} more findings of this check`)
  }
  return counts
}

/** Prints a finding and the surrounding events, with times in ms relative to the finding. */
function printFinding(history: History, finding: Finding): void {
  console.log(`        ${finding.lock === undefined ? '' : `lock '${finding.lock}': `}${finding.message}`)
  for (const entry of excerpt(history, finding)) console.log(`        ${lineOf(entry, finding.at)}`)
}

function lineOf({ t, process, ...rest }: Entry, zero: number): string {
  const fields = Object.entries(rest).filter(([name, value]) => name !== 'is' && value !== undefined)
  const words = fields.map(([name, value]) => `${name}=${valueOf(name, value, zero)}`)
  return `${(t - zero).toFixed(3).padStart(10)}  ${process.padEnd(6)} ${rest.is} ${words.join(' ')}`
}

/** Formats an event field. Timestamps are shown relative to `zero`. */
function valueOf(name: string, value: unknown, zero: number): string {
  if ((name === 'until' || name === 'from') && typeof value === 'number') return (value - zero).toFixed(3)
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** Prints the totals and timing percentiles of a run. */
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
  const handed = handOverTimes(history)
  if (handed !== undefined)
    console.log(
      `  hand-over time from release to grant, ${String(handed.count)} samples outside faults:` +
        ` p50 ${ms(handed.p50)}, p99 ${ms(handed.p99)}, max ${ms(handed.max)}`,
    )
  const gaps = regrants(history).map(({ unexplainedMs }) => unexplainedMs)
  if (gaps.length > 0)
    console.log(
      '  time that a lock stayed unheld after a fault ended: max' +
        ` ${ms(Math.max(...gaps))}; the longest TTL is ${ms(history.config.longestTtlMs)}`,
    )
  const signal = lossSignalTimes(history)
  if (signal === undefined) return
  const { count, p50, p99, max, runningMax } = signal
  console.log(
    `  loss signal relative to the earliest possible grant to another caller, ${String(count)} losses:` +
      ` p50 ${ms(p50)}, p99 ${ms(p99)}, max ${ms(max)}; max excluding stalls ${ms(runningMax)}`,
  )
}

/** Prints the overlap counts, and each cause of data loss that occurred with its remedy. */
export function printCauses(history: History): void {
  console.log(`overlaps: ${overlapCounts(overlapsOf(history))}`)
  for (const { why, overlaps, ms: length } of summariseCauses(history)) {
    const { description, remedy } = CAUSES[why]
    console.log(`expected  ${description}: ${String(overlaps)} overlaps, ${ms(length)} in all`)
    console.log(`          remedy: ${remedy}`)
  }
}

/** Prints the table of figures for each fault and each lock. */
export function printTable(history: History): void {
  const heads = [
    'fault',
    'lock',
    'times',
    'sections',
    'overlap',
    'by force',
    'expected',
    'late writes',
    'lost updates',
    'losses',
  ]
  const rows = [[...heads, 'latest signal', 'longest idle', 'left-overs'], ...measures(history).map(cells)]
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  for (const row of rows) {
    const padded = row.map((cell, column) =>
      column < 2 ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0),
    )
    console.log(padded.join('  '))
  }
}

function cells(row: Measures): string[] {
  return [
    row.fault,
    row.lock,
    ...[row.times, row.sections].map(String),
    ...[row.overlapMs, row.forcedMs, row.expectedMs].map(ms),
    ...[row.lateWrites, row.lostUpdates, row.losses].map(String),
    row.latestSignalMs === undefined ? '-' : ms(row.latestSignalMs),
    row.idleMs === undefined ? '-' : ms(row.idleMs),
    String(row.leftOvers),
  ]
}

function ms(value: number): string {
  return `${value.toFixed(value === 0 || Math.abs(value) >= 100 ? 0 : 1)} ms`
}

function formatCounts(counts: ReadonlyMap<string, number>): string {
  const parts = [...counts].map(([word, count]) => `${word} ${String(count)}`)
  return parts.length === 0 ? 'none' : parts.join(', ')
}
