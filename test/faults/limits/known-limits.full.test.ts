/** Reproduces each known limit, and checks that its remedies prevent two holders. */
import { describe, expect, it } from 'vitest'
import { renderKnownLimits } from './report-section.js'
import { KNOWN_LIMITS } from './known-limits.js'

describe.each(KNOWN_LIMITS)('$title', ({ reproduce, remedies }) => {
  it('produces two simultaneous holders if no remedy is applied', async () => {
    expect(await reproduce()).toBe('two holders')
  })

  it.each(remedies)('does not produce two simultaneous holders with $what', async ({ trial, then }) => {
    expect(await trial()).toBe(then)
  })
})

it('the safety report lists each known limitation, and flags any that the run did not reproduce', () => {
  const [limit] = KNOWN_LIMITS
  if (limit === undefined) throw new Error('KNOWN_LIMITS is empty')
  const page = renderKnownLimits([
    { limit, withoutRemedy: 'two holders', withRemedies: ['refused'] },
    { limit, withoutRemedy: 'one holder', withRemedies: ['refused'] },
  ])
  const [seen, unseen] = page.split('\n').slice(2)
  expect(seen).toContain(`- **${limit.title}.** ${limit.remedies[0]?.what}: refused.`)
  expect(unseen).toContain(`- **${limit.title} (not reproduced: one holder).**`)
})
