/** Tests the analysis of benchmark rounds, which must detect a lock that fails to exclude. */
import { describe, expect, test } from 'vitest'
import {
  judge,
  proveExclusion,
  proveWaiting,
  type Circumstances,
  type Notes,
} from '../../../bench/support/judge.js'

type Turn = readonly [caller: number, asked: number, entered: number, left: number]

const SECOND: Circumstances = {
  processes: 2,
  callers: 2,
  locks: 1,
  sliceMs: 1_000,
  holdMs: 0,
  restMs: 0,
  from: 0,
  to: 1_000,
  commands: 8,
  micros: 0,
}

function notes(turns: readonly Turn[], waitingSince: readonly number[] = []): Notes {
  const column = (at: 0 | 1 | 2 | 3): Float64Array => Float64Array.from(turns, (turn) => turn[at])
  const times = { asked: column(1), entered: column(2), left: column(3) }
  return { caller: column(0), ...times, waitingSince, sent: turns.length, cpuMs: 0 }
}

describe('benchmark round analysis', () => {
  test('detects two simultaneous holders', () => {
    const one = notes([[0, 0, 10, 30]])
    const overlap = judge([one, notes([[0, 0, 20, 40]])], SECOND)
    expect(() => proveExclusion(overlap)).toThrow('expected at most 1 simultaneous holders, but found 2')
    proveExclusion(overlap, 2)
    proveExclusion(judge([one, notes([[0, 0, 31, 40]])], SECOND))
  })

  test('counts a long hold as overlapping with every later hold that starts during it', () => {
    const long = notes([[0, 0, 10, 100]])
    const short = notes([
      [0, 0, 20, 30],
      [0, 30, 40, 50],
    ])
    expect(judge([long, short, notes([[0, 0, 45, 46]])], SECOND).maxInside).toBe(3)
  })

  test('does not count re-acquisition by the previous holder as a grant to another caller', () => {
    const snatched: readonly Turn[] = [
      [0, 0, 10, 11],
      [0, 11, 12, 13],
      [0, 13, 14, 15],
    ]
    const { granted, changed } = judge([notes(snatched), notes([[0, 0, 20, 21]])], SECOND)
    expect([granted, changed]).toEqual([4, 1])
  })

  test('measures a hand-over only if a caller in another process was already waiting', () => {
    const first = notes([[0, 0, 10, 20]])
    const waited = notes([[0, 5, 23, 24]])
    const cameLater = notes([[0, 22, 23, 24]])
    expect(judge([first, waited], SECOND).handOvers).toEqual([3])
    expect(judge([first, cameLater], SECOND).handOvers).toEqual([])
  })

  test('counts grants to another process separately from grants to another caller', () => {
    const local = notes([
      [0, 0, 10, 11],
      [1, 0, 12, 13],
    ])
    const { changed, crossed } = judge([local, notes([[0, 0, 20, 21]])], SECOND)
    expect([changed, crossed]).toEqual([2, 1])
  })

  test('rejects a round whose waiter arrived just before the release or never got the lock', () => {
    const round = (turns: readonly Turn[]) =>
      judge([notes([[0, 0, 10, 60]]), notes(turns)], { ...SECOND, holdMs: 50 })
    proveWaiting(round([[0, 35, 61, 111]]), 1_000)
    expect(() => proveWaiting(round([[0, 59, 61, 111]]), 1_000)).toThrow('only 0 of 1')
    expect(() => proveWaiting(round([]), 1_000)).toThrow('only 0 of 0')
  })

  test('counts an unfinished wait up to the end of the round', () => {
    const { waits, stuck } = judge([notes([[0, 0, 10, 20]], [100]), notes([])], SECOND)
    expect([waits.max, stuck]).toEqual([900, 1])
  })
})
