// Prints the final summary of a test or check command, and passes the summary to the CI script `.ci/run`.
import { writeFileSync } from 'node:fs'

// Remove the variable, so that commands started by tests do not overwrite the summary file.
const summaryFile = process.env['HOLDFAST_SUMMARY']
delete process.env['HOLDFAST_SUMMARY']

/**
 * Prints the summary and saves it to a file for `.ci/run`. That script cannot take the totals from the log,
 * because after a crash the last totals in the log could belong to a nested test run.
 * @param {readonly string[]} lines the last one is `N passed, N failed`
 */
export function printSummary(lines) {
  const text = `${lines.join('\n')}\n`
  console.log(`\n${text.trimEnd()}`)
  if (summaryFile) writeFileSync(summaryFile, text)
}
