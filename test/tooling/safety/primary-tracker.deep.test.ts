/** Tests how `PrimaryTracker` detects discarded writes, using synthetic role reports. */
import { expect, test } from 'vitest'
import { PrimaryTracker, type RoleReport } from '../../../safety/topologies/primary-tracker.ts'

/** `refuses` stands for a primary that rejects writes because it has no replicas. */
type ReportedRole = RoleReport<object>['role'] | 'refuses'

const SERVERS = [{ running: true }, { running: true }, { running: true }]

/**
 * Feeds the tracker the roles of three servers, polled at 10, 20 and so on. Returns the rollback start reported
 * by each poll.
 */
function observed(...rounds: readonly (readonly ReportedRole[])[]): readonly (number | undefined)[] {
  const tracker = new PrimaryTracker<{ readonly running: boolean }>(0)
  return rounds.map((roles, i) => {
    const answers = SERVERS.map((server, index) => {
      const role = roles[index] ?? 'nothing'
      return { server, role: role === 'refuses' ? 'primary' : role, acceptsWrites: role === 'primary' }
    })
    return tracker.observe(answers, 10 * (i + 1))
  })
}

const BEFORE: readonly ReportedRole[] = ['primary', 'replica', 'replica']
const BOTH: readonly ReportedRole[] = ['primary', 'primary', 'replica']
const AFTER: readonly ReportedRole[] = ['replica', 'primary', 'replica']

test('`PrimaryTracker` dates lost writes from the last poll at which the new primary was still a replica', () => {
  expect(observed(BEFORE, BEFORE, BOTH, BOTH, AFTER, AFTER)).toEqual([
    ...[undefined, undefined, undefined, undefined],
    ...[20, undefined],
  ])
})

test('`PrimaryTracker` assumes that a replica may have been promoted when the replica stops replying', () => {
  const cut: readonly ReportedRole[] = ['primary', 'nothing', 'replica']
  expect(observed(BEFORE, cut, cut, BOTH, AFTER).at(-1)).toBe(10)
})

test('`PrimaryTracker` reports lost writes once, as soon as the old primary starts rejecting writes', () => {
  const refuses: readonly ReportedRole[] = ['refuses', 'primary', 'replica']
  const cut: readonly ReportedRole[] = ['nothing', 'primary', 'replica']
  expect(observed(BEFORE, BOTH, refuses, refuses, cut, AFTER)).toEqual([
    ...[undefined, undefined, 10],
    ...[undefined, undefined, undefined],
  ])
})

test('`PrimaryTracker` reports possibly lost writes when a failover completes between two polls', () => {
  expect(observed(BEFORE, BEFORE, AFTER, AFTER)).toEqual([undefined, undefined, 20, undefined])
})

test('`PrimaryTracker` reports no lost writes when a primary is unresponsive but is not replaced', () => {
  const away: readonly ReportedRole[] = ['nothing', 'replica', 'replica']
  expect(observed(BEFORE, away, away, BEFORE, BEFORE).every((from) => from === undefined)).toBe(true)
})

test('`PrimaryTracker` dates the lost writes of a paused primary from its resumption, not from its pause', () => {
  const away: readonly ReportedRole[] = ['nothing', 'replica', 'replica']
  const replaced: readonly ReportedRole[] = ['nothing', 'primary', 'replica']
  expect(observed(BEFORE, away, replaced, replaced, BOTH, AFTER).at(-1)).toBe(40)
  expect(observed(BEFORE, away, replaced, replaced, AFTER).at(-1)).toBe(40)
  expect(observed(BEFORE, away, replaced, BOTH, AFTER, AFTER).slice(-2)).toEqual([30, undefined])
})
