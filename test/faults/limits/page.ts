/** Renders the results of the known-limit demonstrations for the safety report. */
import type { Shown } from './shown.js'
import type { Verdict } from './stage.js'

/** The observed verdicts for one known limit. */
export interface Result {
  readonly shown: Shown
  readonly without: Verdict
  /** The verdict with each remedy, in order. */
  readonly with: readonly Verdict[]
}

const INTRODUCTION =
  'Each [known limit](../docs/known-limits.md) was reproduced with two holders, then repeated with a remedy, whose result follows.'

/** Returns a Markdown list of the limits and the result of each remedy, or an empty string if none was run. */
export function shownPage(results: readonly Result[]): string {
  if (results.length === 0) return ''
  const lines = results.map(({ shown, without, with: seen }) => {
    const surprise = without === 'two holders' ? '' : ` (not reproduced: ${without})`
    const remedies = shown.remedies.map(({ what }, index) => `${what}: ${seen[index] ?? ''}.`)
    return `- **${shown.title}${surprise}.** ${remedies.join(' ')}`
  })
  return `${INTRODUCTION}\n\n${lines.join('\n')}`
}
