/** When the safety run says that a primary took what is thrown away, by answers that are given by hand. */
import { expect, test } from 'vitest'
import { Succession, type Answer } from '../../../safety/succession.js'

/** `refuses`: it says that it is the primary, and has no replicas to write to. */
type Says = Answer<object>['says'] | 'refuses'

const SERVERS = [{ running: true }, { running: true }, { running: true }]

/** What three servers said to questions that were sent at 10, 20, and so on; gives what was rolled back, from when. */
function heard(...rounds: readonly (readonly Says[])[]): readonly (number | undefined)[] {
  const succession = new Succession<{ readonly running: boolean }>(0)
  return rounds.map((said, i) => {
    const answers = SERVERS.map((server, place) => {
      const word = said[place] ?? 'nothing'
      return { server, says: word === 'refuses' ? 'primary' : word, writes: word === 'primary' }
    })
    return succession.hear(answers, 10 * (i + 1))
  })
}

const BEFORE: readonly Says[] = ['primary', 'replica', 'replica']
const BOTH: readonly Says[] = ['primary', 'primary', 'replica']
const AFTER: readonly Says[] = ['replica', 'primary', 'replica']

test('what the old primary takes is thrown away from when the new one was last seen to follow it', () => {
  expect(heard(BEFORE, BEFORE, BOTH, BOTH, AFTER, AFTER)).toEqual([
    ...[undefined, undefined, undefined, undefined],
    ...[20, undefined],
  ])
})

test('a link that ends with the promotion does not show that the new one still follows', () => {
  const cut: readonly Says[] = ['primary', 'nothing', 'replica']
  expect(heard(BEFORE, cut, cut, BOTH, AFTER).at(-1)).toBe(10)
})

test('an old primary that refuses to write loses nothing more when it is told to follow', () => {
  const refuses: readonly Says[] = ['refuses', 'primary', 'replica']
  const cut: readonly Says[] = ['nothing', 'primary', 'replica']
  expect(heard(BEFORE, BOTH, refuses, refuses, cut, AFTER)).toEqual([
    ...[undefined, undefined, 10],
    ...[undefined, undefined, undefined],
  ])
})

test('a switch between two questions is seen, too', () => {
  expect(heard(BEFORE, BEFORE, AFTER, AFTER)).toEqual([undefined, undefined, 20, undefined])
})

test('a primary that is away while nobody takes its place has lost nothing', () => {
  const away: readonly Says[] = ['nothing', 'replica', 'replica']
  expect(heard(BEFORE, away, away, BEFORE, BEFORE).every((from) => from === undefined)).toBe(true)
})

test('a primary that was stopped is judged from its return on, and not from when it fell silent', () => {
  const away: readonly Says[] = ['nothing', 'replica', 'replica']
  const replaced: readonly Says[] = ['nothing', 'primary', 'replica']
  expect(heard(BEFORE, away, replaced, replaced, BOTH, AFTER).at(-1)).toBe(40)
  expect(heard(BEFORE, away, replaced, replaced, AFTER).at(-1)).toBe(40)
  expect(heard(BEFORE, away, replaced, BOTH, AFTER, AFTER).slice(-2)).toEqual([30, undefined])
})
