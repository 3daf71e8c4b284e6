/** Tests how `PrimaryTracker` detects discarded writes, using synthetic role reports. */
import { expect, test } from 'vitest'
import { PrimaryTracker, type RoleReport } from '../../../safety/topologies/primary-tracker.js'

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

test('the period that a failover may have rolled back starts when the new primary was last seen as a replica', () => {
  expect(observed(BEFORE, BEFORE, BOTH, BOTH, AFTER, AFTER)).toEqual([
    ...[undefined, undefined, undefined, undefined],
    ...[20, undefined],
  ])
})

test('a replica that stops replying is treated as possibly promoted', () => {
  const cut: readonly ReportedRole[] = ['primary', 'nothing', 'replica']
  expect(observed(BEFORE, cut, cut, BOTH, AFTER).at(-1)).toBe(10)
})

test('the rollback period ends when the old primary rejects writes, and its later demotion starts no new period', () => {
  const refuses: readonly ReportedRole[] = ['refuses', 'primary', 'replica']
  const cut: readonly ReportedRole[] = ['nothing', 'primary', 'replica']
  expect(observed(BEFORE, BOTH, refuses, refuses, cut, AFTER)).toEqual([
    ...[undefined, undefined, 10],
    ...[undefined, undefined, undefined],
  ])
})

test('a failover that completes between two polls is reported as a rollback', () => {
  expect(observed(BEFORE, BEFORE, AFTER, AFTER)).toEqual([undefined, undefined, 20, undefined])
})

test('an unresponsive primary that is not replaced causes no rollback', () => {
  const away: readonly ReportedRole[] = ['nothing', 'replica', 'replica']
  expect(observed(BEFORE, away, away, BEFORE, BEFORE).every((from) => from === undefined)).toBe(true)
})

test('the rollback period of a paused primary starts when the primary resumes, not when it was paused', () => {
  const away: readonly ReportedRole[] = ['nothing', 'replica', 'replica']
  const replaced: readonly ReportedRole[] = ['nothing', 'primary', 'replica']
  expect(observed(BEFORE, away, replaced, replaced, BOTH, AFTER).at(-1)).toBe(40)
  expect(observed(BEFORE, away, replaced, replaced, AFTER).at(-1)).toBe(40)
  expect(observed(BEFORE, away, replaced, BOTH, AFTER, AFTER).slice(-2)).toEqual([30, undefined])
})
