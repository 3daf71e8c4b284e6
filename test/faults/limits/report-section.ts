/** Renders the results of the known-limit demonstrations for the safety report. */
import type { KnownLimit } from './known-limits.ts'
import type { Verdict } from './fixture.ts'

/** The observed verdicts for one known limit. */
export interface LimitResult {
  readonly limit: KnownLimit
  readonly withoutRemedy: Verdict
  /** The verdict with each remedy, in order. */
  readonly withRemedies: readonly Verdict[]
}

const INTRODUCTION =
  'Each [known limit of Redis](../docs/reference/known-limits.md#redis) was tried without a remedy, and then with each remedy.'

/** Returns Markdown that lists the unexpected results, or an empty string if no limit was tried. */
export function renderKnownLimits(results: readonly LimitResult[]): string {
  if (results.length === 0) return ''
  const surprises = results.flatMap(({ limit, withoutRemedy, withRemedies }) => [
    ...(withoutRemedy === 'two holders' ? [] : [`- ${limit.title}, without a remedy: ${withoutRemedy}`]),
    ...limit.remedies.flatMap(({ what, then }, i) =>
      withRemedies[i] === then ? [] : `- ${limit.title}, with ${what}: ${withRemedies[i] ?? 'not tried'}`,
    ),
  ])
  if (surprises.length === 0) return `${INTRODUCTION} All results were as documented.`
  return `${INTRODUCTION} **These results were not as documented:**\n\n${surprises.join('\n')}`
}
