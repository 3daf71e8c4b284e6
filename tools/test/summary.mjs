// Prints the closing lines of a command that `.ci/run` calls.
import { writeFileSync } from 'node:fs'

// Remove the variable, so that commands started by tests do not overwrite the summary file.
const summaryFile = process.env['HOLDFAST_SUMMARY']
delete process.env['HOLDFAST_SUMMARY']

/**
 * Prints the summary and saves it to a file for `.ci/run`. Parsing the log would be unreliable: after a
 * crash, its last totals could come from a nested test run.
 * @param {readonly string[]} lines the last one is `N passed, N failed`
 */
export function printSummary(lines) {
  const text = `${lines.join('\n')}\n`
  console.log(`\n${text.trimEnd()}`)
  if (summaryFile) writeFileSync(summaryFile, text)
}
