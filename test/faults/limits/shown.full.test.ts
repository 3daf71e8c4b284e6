/** What cannot be promised is seen, and gone with what closes it. */
import { describe, expect, it } from 'vitest'
import { shownPage } from './page.js'
import { SHOWN } from './shown.js'

describe.each(SHOWN)('$title', ({ without, remedies }) => {
  it('gives two holders', async () => {
    expect(await without()).toBe('two holders')
  })

  it.each(remedies)('and does not with $what', async ({ trial, then }) => {
    expect(await trial()).toBe(then)
  })
})

it('is told in a list, which marks a hole that was not reproduced', () => {
  const [shown] = SHOWN
  if (shown === undefined) throw new Error('nothing is shown')
  const page = shownPage([
    { shown, without: 'two holders', with: ['refused'] },
    { shown, without: 'one holder', with: ['refused'] },
  ])
  const [seen, unseen] = page.split('\n').slice(2)
  expect(seen).toContain(`- **${shown.title}.** ${shown.remedies[0]?.what}: refused.`)
  expect(unseen).toContain(`- **${shown.title} (not reproduced: one holder).**`)
})
