/** Reproduces each known limit, and checks that its remedies prevent two holders. */
import { describe, expect, it } from 'vitest'
import { shownPage } from './page.js'
import { SHOWN } from './shown.js'

describe.each(SHOWN)('$title', ({ without, remedies }) => {
  it('produces two holders without a remedy', async () => {
    expect(await without()).toBe('two holders')
  })

  it.each(remedies)('does not produce two holders with $what', async ({ trial, then }) => {
    expect(await trial()).toBe(then)
  })
})

it('the report lists each known limit, and marks one that was not reproduced', () => {
  const [shown] = SHOWN
  if (shown === undefined) throw new Error('KNOWN_LIMITS is empty')
  const page = shownPage([
    { shown, without: 'two holders', with: ['refused'] },
    { shown, without: 'one holder', with: ['refused'] },
  ])
  const [seen, unseen] = page.split('\n').slice(2)
  expect(seen).toContain(`- **${shown.title}.** ${shown.remedies[0]?.what}: refused.`)
  expect(unseen).toContain(`- **${shown.title} (not reproduced: one holder).**`)
})
