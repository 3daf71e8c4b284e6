import { expect, test } from 'vitest'
import { Restarts } from '../../../../../src/stores/redis/lost-locks/restarts.ts'

/** A reading at the second `at` of a server that started at the second `started`, which also serves as its id. */
type Sighting = readonly [primary: string, started: number, at: number, fields?: object]

const PROMOTED = { total_net_repl_input_bytes: 200 }
const SERVING = { loading: 0, cluster_enabled: 0 }

function after(...sightings: readonly (Sighting | { readonly reconnectedAt: number })[]): Restarts {
  const restarts = new Restarts()
  for (const sighting of sightings) {
    if ('reconnectedAt' in sighting) {
      restarts.recordReconnection(sighting.reconnectedAt * 1_000)
      continue
    }
    const [primary, started, at, others] = sighting
    const fields = { run_id: started, server_time_usec: at * 1e6, uptime_in_seconds: at - started, ...others }
    const info = new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]))
    const followsOutage = info.has('followsOutage')
    const reading = {
      primary,
      key: '',
      info,
      refusal: undefined,
      generation: 0,
      followsOutage,
      freshUntilMs: 0,
    }
    restarts.record(reading, at * 1_000)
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
  ['a failover to a young replica', 0, ['a', 0, 100], ['a', 95, 101, PROMOTED]],
  ['an empty replacement that started first', 2_000, ['a', 0, 100], ['a', 95, 101]],
  ['an empty replacement that has run for long', 2_000, ['a', 0, 100], ['a', 1, 101]],
])('%s delays grants by %i ms', (_, pauseMs, first, second) => {
  expect(after(first, second).pauseMs(second[0], second[2] * 1_000)).toBe(pauseMs)
})

test('an idle instance pauses for a replacement that it meets when it reconnects', () => {
  expect(after(['a', 0, 100], { reconnectedAt: 900 }, ['a', 500, 900]).pauseMs('a', 900_000)).toBe(2_000)
})

test.each([
  [SERVING, 500],
  [{ ...SERVING, loading: 1 }, 2_000],
  [{ ...SERVING, cluster_enabled: 1 }, 2_000],
])('1.5 s after a reading with %o, %i ms of the pause are left', (fields, pauseMs) => {
  expect(after(['a', 0, 100], ['a', 101, 101, fields]).pauseMs('a', 102_500)).toBe(pauseMs)
})

test('a restarted server that then gets its data from a primary needs no pause', () => {
  expect(after(['a', 0, 100], ['a', 101, 101], ['a', 101, 102, PROMOTED]).isPending).toBe(false)
})

test('otherwise the pause begins with the first grant, and concerns only its own server', () => {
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

test.each([
  [2, {}, 2_000],
  [3, {}, 0],
  [4, { cluster_enabled: 1 }, 2_000],
  [5, { cluster_enabled: 1 }, 0],
  [20, { loading: 1 }, 2_000],
  [20, { rdb_last_load_keys_loaded: 7 }, 2_000],
  [40, { rdb_last_load_keys_loaded: 7 }, 0],
])(
  'after an outage, a first reading with an uptime of %i s and %o delays grants by %i ms',
  (uptime, fields, pauseMs) => {
    expect(after(['a', 100 - uptime, 100, { ...fields, followsOutage: 1 }]).pauseMs('a', 100_000)).toBe(
      pauseMs,
    )
  },
)

test('a restart explains only the loss of leases that its own server confirmed earlier', () => {
  const restarts = after(['a', 0, 100], ['b', 1, 100], ['a', 101, 102], ['b', 95, 102, PROMOTED])
  expect(restarts.hasRestartedSince('a', 101_000)).toBe(true)
  expect(restarts.hasRestartedSince('a', 103_000)).toBe(false)
  expect(restarts.hasRestartedSince('b', 101_000)).toBe(false)
})
