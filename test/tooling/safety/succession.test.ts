/** Tests how `PrimaryTracker` detects discarded writes, using synthetic role reports. */
import { expect, test } from 'vitest'
import { Succession, type Answer } from '../../../safety/succession.js'

/** `refuses` stands for a primary that rejects writes because it has no replicas. */
type Says = Answer<object>['says'] | 'refuses'

const SERVERS = [{ running: true }, { running: true }, { running: true }]

/**
 * Feeds the tracker the roles of three servers, polled at 10, 20 and so on. Returns the rollback start reported
 * by each poll.
 */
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

test('a rollback starts when the new primary was last seen as a replica', () => {
  expect(heard(BEFORE, BEFORE, BOTH, BOTH, AFTER, AFTER)).toEqual([
    ...[undefined, undefined, undefined, undefined],
    ...[20, undefined],
  ])
})

test('a replica that stops replying is treated as possibly promoted', () => {
  const cut: readonly Says[] = ['primary', 'nothing', 'replica']
  expect(heard(BEFORE, cut, cut, BOTH, AFTER).at(-1)).toBe(10)
})

test('a rollback ends when the old primary rejects writes, and its later demotion adds none', () => {
  const refuses: readonly Says[] = ['refuses', 'primary', 'replica']
  const cut: readonly Says[] = ['nothing', 'primary', 'replica']
  expect(heard(BEFORE, BOTH, refuses, refuses, cut, AFTER)).toEqual([
    ...[undefined, undefined, 10],
    ...[undefined, undefined, undefined],
  ])
})

test('a failover that completes between two polls is reported as a rollback', () => {
  expect(heard(BEFORE, BEFORE, AFTER, AFTER)).toEqual([undefined, undefined, 20, undefined])
})

test('an unresponsive primary that is not replaced causes no rollback', () => {
  const away: readonly Says[] = ['nothing', 'replica', 'replica']
  expect(heard(BEFORE, away, away, BEFORE, BEFORE).every((from) => from === undefined)).toBe(true)
})

test('the rollback of a stopped primary starts when it resumes, not when it was stopped', () => {
  const away: readonly Says[] = ['nothing', 'replica', 'replica']
  const replaced: readonly Says[] = ['nothing', 'primary', 'replica']
  expect(heard(BEFORE, away, replaced, replaced, BOTH, AFTER).at(-1)).toBe(40)
  expect(heard(BEFORE, away, replaced, replaced, AFTER).at(-1)).toBe(40)
  expect(heard(BEFORE, away, replaced, BOTH, AFTER, AFTER).slice(-2)).toEqual([30, undefined])
})
