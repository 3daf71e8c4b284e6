/** The results of the demonstrations, for the report. */
import type { Shown } from './shown.js'
import type { Verdict } from './stage.js'

/** What was seen of one. */
export interface Result {
  readonly shown: Shown
  readonly without: Verdict
  /** In the order of its remedies. */
  readonly with: readonly Verdict[]
}

const INTRODUCTION =
  'Each case was [staged](../test/faults/limits/shown.ts) to produce two holders, then repeated with a remedy, whose result follows.'

/** A list in Markdown: each hole, and what was seen with each remedy. Empty if none was demonstrated. */
export function shownPage(results: readonly Result[]): string {
  if (results.length === 0) return ''
  const lines = results.map(({ shown, without, with: seen }) => {
    const surprise = without === 'two holders' ? '' : ` (not reproduced: ${without})`
    const remedies = shown.remedies.map(({ what }, index) => `${what}: ${seen[index] ?? ''}.`)
    return `- **${shown.title}${surprise}.** ${remedies.join(' ')}`
  })
  return `${INTRODUCTION}\n\n${lines.join('\n')}`
}
