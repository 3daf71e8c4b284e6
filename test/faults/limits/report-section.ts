/** Renders the results of the known-limit demonstrations for the safety report. */
import type { KnownLimit } from './known-limits.js'
import type { Verdict } from './fixture.js'

/** The observed verdicts for one known limit. */
export interface LimitResult {
  readonly limit: KnownLimit
  readonly withoutRemedy: Verdict
  /** The verdict with each remedy, in order. */
  readonly withRemedies: readonly Verdict[]
}

const INTRODUCTION =
  'Each [known limit of Redis](../docs/known-limits.md#redis) was reproduced with two holders, then repeated with a remedy, whose result follows.'

/** Returns a Markdown list of the limits and the result of each remedy, or an empty string if none was run. */
export function renderKnownLimits(results: readonly LimitResult[]): string {
  if (results.length === 0) return ''
  const lines = results.map(({ limit, withoutRemedy, withRemedies: seen }) => {
    const surprise = withoutRemedy === 'two holders' ? '' : ` (not reproduced: ${withoutRemedy})`
    const remedies = limit.remedies.map(({ what }, index) => `${what}: ${seen[index] ?? ''}.`)
    return `- **${limit.title}${surprise}.** ${remedies.join(' ')}`
  })
  return `${INTRODUCTION}\n\n${lines.join('\n')}`
}
