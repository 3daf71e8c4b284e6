/** Reproduces each known limit, and checks that its remedies prevent two holders. */
import { describe, expect, it } from 'vitest'
import { KNOWN_LIMITS } from './known-limits.ts'

describe.each(KNOWN_LIMITS)('$title', ({ reproduce, remedies }) => {
  it('produces two simultaneous holders if no remedy is applied', async () => {
    expect(await reproduce()).toBe('two holders')
  })

  it.each(remedies)('does not produce two simultaneous holders with $what', async ({ trial, then }) => {
    expect(await trial()).toBe(then)
  })
})
