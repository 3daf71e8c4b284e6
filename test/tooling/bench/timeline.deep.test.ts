/** Tests the analysis of benchmark rounds, which must detect a lock that fails to exclude. */
import { describe, expect, test } from 'vitest'
import {
  analyzeRound,
  listWaits,
  verifyExclusion,
  verifyWaiting,
  type RoundInfo,
  type Timeline,
} from '../../../bench/support/timeline.ts'

type Turn = readonly [caller: number, requestedAt: number, acquiredAt: number, releasedAt: number]

const ONE_SECOND_ROUND: RoundInfo = {
  processes: 2,
  callers: 2,
  locks: 1,
  sliceMs: 1_000,
  holdMs: 0,
  pauseMs: 0,
  from: 0,
  to: 1_000,
}

function timeline(turns: readonly Turn[], waitingSince: readonly number[] = []): Timeline {
  const column = (at: 0 | 1 | 2 | 3): Float64Array => Float64Array.from(turns, (turn) => turn[at])
  const times = { requestedAt: column(1), acquiredAt: column(2), releasedAt: column(3) }
  return { caller: column(0), ...times, waitingSince }
}

describe('benchmark round analysis', () => {
  test('detects two simultaneous holders', () => {
    const one = timeline([[0, 0, 10, 30]])
    const overlap = analyzeRound([one, timeline([[0, 0, 20, 40]])], ONE_SECOND_ROUND)
    expect(() => verifyExclusion(overlap)).toThrow('expected at most 1 simultaneous holders, but found 2')
    verifyExclusion(overlap, 2)
    verifyExclusion(analyzeRound([one, timeline([[0, 0, 31, 40]])], ONE_SECOND_ROUND))
  })

  test('counts a long-running holder as overlapping with every later holder', () => {
    const long = timeline([[0, 0, 10, 100]])
    const short = timeline([
      [0, 0, 20, 30],
      [0, 30, 40, 50],
    ])
    expect(analyzeRound([long, short, timeline([[0, 0, 45, 46]])], ONE_SECOND_ROUND).maxHolders).toBe(3)
  })

  test('does not count re-acquisition by the previous holder as a grant to another caller', () => {
    const reacquired: readonly Turn[] = [
      [0, 0, 10, 11],
      [0, 11, 12, 13],
      [0, 13, 14, 15],
    ]
    const { granted, toOtherCaller } = analyzeRound(
      [timeline(reacquired), timeline([[0, 0, 20, 21]])],
      ONE_SECOND_ROUND,
    )
    expect([granted, toOtherCaller]).toEqual([4, 1])
  })

  test('measures hand-over time only when a caller in another process was waiting at the release', () => {
    const first = timeline([[0, 0, 10, 20]])
    const waited = timeline([[0, 5, 23, 24]])
    const cameLater = timeline([[0, 22, 23, 24]])
    expect(analyzeRound([first, waited], ONE_SECOND_ROUND).handOvers).toEqual([3])
    expect(analyzeRound([first, cameLater], ONE_SECOND_ROUND).handOvers).toEqual([])
  })

  test('keeps separate counts of how often the lock moves to another caller and to another process', () => {
    const local = timeline([
      [0, 0, 10, 11],
      [1, 0, 12, 13],
    ])
    const { toOtherCaller, toOtherProcess } = analyzeRound(
      [local, timeline([[0, 0, 20, 21]])],
      ONE_SECOND_ROUND,
    )
    expect([toOtherCaller, toOtherProcess]).toEqual([2, 1])
  })

  test('rejects a round whose waiter arrived just before the release or never got the lock', () => {
    const round = (turns: readonly Turn[]) =>
      analyzeRound([timeline([[0, 0, 10, 60]]), timeline(turns)], { ...ONE_SECOND_ROUND, holdMs: 50 })
    verifyWaiting(round([[0, 35, 61, 111]]), 1_000)
    expect(() => verifyWaiting(round([[0, 59, 61, 111]]), 1_000)).toThrow('only 0 of 1')
    expect(() => verifyWaiting(round([]), 1_000)).toThrow('only 0 of 0')
  })

  test('counts a wait that is still pending as lasting until the end of the round', () => {
    const timelines = [timeline([[0, 0, 10, 20]], [100]), timeline([])]
    expect(listWaits(timelines, ONE_SECOND_ROUND)).toEqual([10, 900])
    expect(analyzeRound(timelines, ONE_SECOND_ROUND).stuck).toBe(1)
  })
})
