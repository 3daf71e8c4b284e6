import { expect, test } from 'vitest'
import { Restarts } from '../../../../../src/stores/redis/lost-locks/restarts.js'

/** A reading at the second `at` of a server that started at the second `started`, which also serves as its id. */
type Sighting = readonly [primary: string, started: number, at: number]

function after(...sightings: readonly Sighting[]): Restarts {
  const restarts = new Restarts()
  for (const [primary, started, at] of sightings) {
    const fields = { run_id: started, server_time_usec: at * 1e6, uptime_in_seconds: at - started }
    const info = new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]))
    restarts.record(
      { primary, key: '', info, refusal: undefined, generation: 0, freshUntilMs: 0 },
      at * 1_000,
    )
  }
  return restarts
}

test.each<[string, number, Sighting, Sighting]>([
  ['a restart', 2_000, ['a', 0, 100], ['a', 101, 102]],
  ['a restart in the second of the last reading', 2_000, ['a', 0, 100], ['a', 100, 100]],
  ['a node that returns at a new address', 2_000, ['a', 0, 100], ['b', 101, 102]],
  ['a restart long ago', 0, ['a', 0, 100], ['a', 101, 140]],
  ["a server's first start", 0, ['a', 100, 100], ['a', 100, 101]],
  ["a new cluster's second node", 0, ['a', 99, 100], ['b', 100, 101]],
  ['a failover to a young replica', 0, ['a', 0, 100], ['a', 95, 101]],
])('%s delays grants by %i ms', (_, pauseMs, first, second) => {
  expect(after(first, second).pauseMs(second[0], second[2] * 1_000)).toBe(pauseMs)
})

test('the pause begins with the first grant, and concerns only its own server', () => {
  const restarts = after(['a', 0, 100], ['b', 1, 100], ['a', 101, 101], ['a', 101, 105])
  expect(restarts.pauseMs('b', 105_000)).toBe(0)
  expect([105_000, 106_500, 107_000].map((nowMs) => restarts.pauseMs('a', nowMs))).toEqual([2_000, 500, 0])
})

test('a restart is forgotten once it is old', () => {
  const sightings: Sighting[] = [
    ['a', 0, 100],
    ['a', 101, 101],
  ]
  expect(after(...sightings).isPending).toBe(true)
  expect(after(...sightings, ['a', 101, 131]).isPending).toBe(false)
})
