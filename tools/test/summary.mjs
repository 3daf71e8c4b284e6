// Prints the closing lines of a command that `.ci/run` calls.
import { writeFileSync } from 'node:fs'

// Commands that tests start must not write to the same file.
const summaryFile = process.env['HOLDFAST_SUMMARY']
delete process.env['HOLDFAST_SUMMARY']

/**
 * Prints the lines, and saves them for `.ci/run`. That script reads the file, not the log, where the totals of a nested run
 * could be mistaken for those of a command that crashed.
 * @param {readonly string[]} lines the last one is `N passed, N failed`
 */
export function printSummary(lines) {
  const text = `${lines.join('\n')}\n`
  console.log(`\n${text.trimEnd()}`)
  if (summaryFile) writeFileSync(summaryFile, text)
}
