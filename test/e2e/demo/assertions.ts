/** Assertions on the demo's output. */
import { expect } from 'vitest'

/** Arguments that shorten the demo. */
export const SHORT = ['--work-ms', '1500', '--increments', '100']

/** Expects that two workers held the lock one after the other, and that each renewed it. */
export function expectTurns(stdout: string): void {
  const rows = stdout.matchAll(/^ *\d+ ms {2}([AB]) {2}(acquired|renewed|finished)/gm)
  const events = [...rows].map(([, worker = '', event = '']) => `${worker} ${event}`)
  const [first, second] = events[0] === 'A acquired' ? (['A', 'B'] as const) : (['B', 'A'] as const)
  const turn = (worker: string) => [`${worker} acquired`, `${worker} renewed`, `${worker} finished`]
  // Compare first occurrences, because a worker may renew several times.
  expect([...new Set(events)]).toEqual([...turn(first), ...turn(second)])
  expect(stdout).toContain(`✓ ${second} acquired the lock `)
}

/** Expects that updates were lost without the lock, and none with it. */
export function expectCounts(stdout: string, expected: number): void {
  const got = [...stdout.matchAll(/expected (\d+), got (\d+): (.*)$/gm)].map((found) => found.slice(1))
  expect(got).toHaveLength(2)
  const [without = [], locked = []] = got
  expect(Number(without[0])).toBe(expected)
  expect(Number(without[1])).toBeLessThan(expected)
  expect(without[2]).toBe(`${expected - Number(without[1])} updates lost`)
  expect(locked).toEqual([String(expected), String(expected), 'none lost'])
}
