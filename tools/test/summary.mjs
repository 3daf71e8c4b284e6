// Prints the final summary of a test or check command, and passes the summary to the CI script `.ci/run`.
import { writeFileSync } from 'node:fs'

// Read HOLDFAST_SUMMARY and then unset it, so that child processes do not overwrite the summary file.
const summaryFile = process.env['HOLDFAST_SUMMARY']
delete process.env['HOLDFAST_SUMMARY']

/**
 * Prints the summary, and saves it to a file from which the CI script `.ci/run` reads the totals. The log is
 * not a reliable source, because some tests start a nested test run that prints its own totals.
 * @param {readonly string[]} lines the last one is `N passed, N failed`
 */
export function printSummary(lines) {
  const text = `${lines.join('\n')}\n`
  console.log(`\n${text.trimEnd()}`)
  if (summaryFile) writeFileSync(summaryFile, text)
}
