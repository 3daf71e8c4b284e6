/** What a run of the demo must have shown. */
import { expect } from 'vitest'
import { rowsOf, type Row } from './run-demo.js'

/** Makes the demo brief. */
export const SHORT = ['--work-ms', '1500', '--watchdog-ms', '2400', '--increments', '100']

function indexOf(rows: readonly Row[], who: string, what: string): number {
  return rows.findIndex((row) => row.who === who && row.what === what && !row.sent)
}

/** Expects that two processes had the lock one after the other, each renewed. */
export function expectTurns(stdout: string): void {
  const rows = rowsOf(stdout)
  const [first, second] = rows.filter(({ what }) => what === 'has it').map(({ who }) => who)
  expect([first, second].sort()).toEqual(['A', 'B'])
  const order = [
    indexOf(rows, first ?? '', 'has it'),
    indexOf(rows, first ?? '', 'renewed'),
    indexOf(rows, first ?? '', 'done'),
    indexOf(rows, second ?? '', 'has it'),
    indexOf(rows, second ?? '', 'renewed'),
    indexOf(rows, second ?? '', 'done'),
  ]
  expect(order).not.toContain(-1)
  expect(order).toEqual([...order].sort((one, other) => one - other))
  expect(stdout).toContain(`✓ ${second ?? ''} had the lock `)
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
