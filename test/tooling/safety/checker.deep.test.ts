import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { parseArguments } from '../../../safety/runner/arguments.ts'
import { countWrites } from '../../../safety/checks/canary.ts'
import { excerpt, checkHistory, checkPartialHistory } from '../../../safety/checks/checker.ts'
import type { Entry } from '../../../safety/history/events.ts'
import { lengthInside, lengthOutside } from '../../../safety/history/intervals.ts'
import { Journal, readJournals } from '../../../safety/history/journal.ts'
import { measureLateness } from '../../../safety/checks/expiry.ts'
import { Random } from '../../../safety/random.ts'
import { A, B, Scenario, LOCK, TTL } from './scenario.ts'

const newScenario = (): Scenario => new Scenario()

describe('checking mutual exclusion', () => {
  test('accepts consecutive holds', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .seen(20, A)
      .release(30, '1.1#1')
      .seen(35, null)
      .grant(40, '2.1#1', B)
      .seen(50, B)
      .release(60, '2.1#1')
    expect(scenario.failedChecksAtEnd).toEqual([])
  })

  test('reports overlapping holds of two owners, with the span of the overlap', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .grant(40, '2.1#1', B)
      .release(52.5, '1.1#1')
      .release(60, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
    expect(scenario.overlaps).toEqual([{ from: 40, to: 52.5 }])
  })

  test('treats a hold as ended at its deadline, even when a suspended holder learns of the expiry much later', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .grant(1_010, '2.1#1', B)
      .process(1_500, '1.1', { is: 'stall', from: 100 })
      .call(1_500, '1.1#1', { is: 'lost', reason: 'expired' })
      .release(1_510, '1.1#1', 'expired')
      .release(1_600, '2.1#1')
    expect(scenario.failedChecksAtEnd).toEqual([])
  })

  test('extends a hold with each recorded renewal', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(400, '1.1#1', { is: 'until', until: 1_388 })
      .grant(1_010, '2.1#1', B)
      .release(1_020, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
  })

  test('ends a hold when the holder is notified that the lease is lost', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(30, '1.1#1', { is: 'lost', reason: 'max-hold' })
      .grant(40, '2.1#1', B)
      .release(50, '2.1#1')
      .release(50, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('counts a killed holder as holding until its deadline', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .coordinator(20, { is: 'gone', who: '1.1', killed: true, how: 'signal SIGKILL' })
      .grant(500, '2.1#1', B)
      .release(510, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
  })

  test("extends the outer lease's deadline when a nested acquire extends the lock", () => {
    const scenario = newScenario()
      .grantWith(10, '1.1#1', { owner: A, leased: true })
      .call(500, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
      .call(501, '1.1#2', { is: 'granted', owner: A, until: 1_489, ttlMs: TTL })
      .release(510, '1.1#2', 'still-held')
      .call(1_490, '1.1#1', { is: 'lost', reason: 'expired' })
    expect(measureLateness(scenario.history)).toMatchObject([{ ms: -11 }])
    expect(scenario.grant(1_100, '2.1#1', B).release(1_110, '2.1#1').failedChecks).toEqual(['overlap'])
  })

  test('accepts nested holds of one owner', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(20, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
      .call(21, '1.1#2', { is: 'granted', owner: A, until: 998, ttlMs: TTL })
      .release(30, '1.1#2', 'still-held')
      .release(40, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test("tolerates two holders after a forced release, but only until the first holder's next renewal", () => {
    const forced = newScenario()
      .grant(10, '1.1#1', A)
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A] })
      .grant(110, '2.1#1', B)
    const recorded = newScenario()
    recorded.entries.push(...forced.entries)
    recorded.call(400, '1.1#1', { is: 'lost', reason: 'stolen' }).release(410, '1.1#1', 'stolen')
    expect(recorded.release(500, '2.1#1').failedChecks).toEqual([])
    expect(recorded.overlaps).toEqual([{ from: 110, to: 400, why: 'forced' }])

    forced
      .call(900, '1.1#1', { is: 'until', until: 1_888 })
      .call(1_000, '2.1#1', { is: 'until', until: 1_900 })
    expect(forced.failedChecks).toEqual(['overlap'])
    expect(forced.overlaps).toMatchObject([
      { from: 110, why: 'forced' },
      { from: expect.closeTo(100 + TTL / 3 + 150) as number, to: 1_888, why: undefined },
    ])
  })

  test("reports a holder that is missing from the server's snapshot, even without a second grant", () => {
    const holder = () => newScenario().grant(10, '1.1#1', A)
    expect(holder().seen(500, null).release(600, '1.1#1').failedChecks).toEqual(['server'])
    expect(holder().seen(500, 'client-c:7').release(600, '1.1#1').failedChecks).toEqual(['server'])
  })

  test('ignores a server snapshot that was taken partly before or after the hold', () => {
    const scenario = newScenario()
      .seen(9.8, null)
      .grant(10, '1.1#1', A)
      .coordinator(600.5, { is: 'seen', from: 599.9, lock: LOCK, holders: [] })
      .release(600, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })
})

describe('checking lost leases', () => {
  test('reports a `stolen` lease unless a fault removed the key', () => {
    const lost = () => newScenario().grant(10, '1.1#1', A).call(50, '1.1#1', { is: 'lost', reason: 'stolen' })
    expect(lost().release(60, '1.1#1', 'stolen').failedChecks).toEqual(['theft'])
    const forced = lost().coordinator(40, { is: 'forced', why: 'forced', from: 39, lock: LOCK, fields: [A] })
    expect(forced.release(60, '1.1#1', 'stolen').failedChecks).toEqual([])
  })

  test('reports a lease that is held again after it was lost', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(50, '1.1#1', { is: 'lost', reason: 'max-hold' })
      .call(60, '1.1#1', { is: 'until', until: 1_048 })
      .release(70, '1.1#1')
    expect(scenario.failedChecks).toEqual(['revival'])
  })

  test('reports the renewal of a lost lease as a violation, except for a member of a multi-lock', () => {
    const renewed = (call: string) =>
      newScenario()
        .grantWith(10, '1.1#1/1', { owner: A, whole: '1.1#1' })
        .call(50, '1.1#1/1', { is: 'lost', reason: 'max-hold' })
        .grantWith(10, '1.1#2', { owner: B, lock: 'second' })
        .call(50, '1.1#2', { is: 'lost', reason: 'max-hold' })
        .call(60, call, { is: 'until', until: 900 })
    expect(renewed('1.1#1/1').failedChecks).not.toContain('revival')
    expect(renewed('1.1#2').failedChecks).toContain('revival')
  })

  test('reports a holder that is notified of its expiry after the key may have expired, unless its process was stalled', () => {
    const lost = (at: number) =>
      newScenario()
        .grantWith(10, '1.1#1', { owner: A, until: 1_000, leased: true })
        .call(at, '1.1#1', { is: 'lost', reason: 'expired' })
        .release(at + 1, '1.1#1', 'expired')
    expect(lost(1_005).failedChecksAtEnd).toEqual([])
    expect(lost(1_040).failedChecksAtEnd).toEqual(['lateness'])
    expect(measureLateness(lost(1_040).history)).toMatchObject([{ ms: 28, runningMs: 28 }])
    const stalled = lost(1_040).process(1_038, '1.1', { is: 'stall', from: 900 })
    expect(stalled.failedChecksAtEnd).toEqual([])
    expect(measureLateness(stalled.history)).toMatchObject([{ ms: 28, runningMs: -10 }])
  })
})

describe('checking the protected resource', () => {
  const inside = (found: string | null) =>
    newScenario()
      .grant(10, '1.1#1', A)
      .call(12, '1.1#1', { is: 'entered', from: 11, found: null })
      .call(900, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
      .call(950, '2.1#1', { is: 'granted', owner: B, until: 1_900, ttlMs: TTL })
      .call(953, '2.1#1', { is: 'entered', from: 951, found })

  test('reports a holder that enters the critical section while another holder is inside', () => {
    expect(inside('1.1#1').failedChecks).toEqual(['overlap', 'canary'])
  })

  test("accepts finding another holder's in-use marker (canary) if that holder's lease has expired", () => {
    const scenario = inside('1.1#1')
    const late = new Scenario()
    late.entries.push(...scenario.entries.map((entry) => ({ ...entry, t: shifted(entry) })))
    expect(late.failedChecks).toEqual([])
  })

  /** Delays the second caller until after the first caller's deadline. */
  function shifted({ t, process }: Entry): number {
    return process === '2.1' ? t + 200 : t
  }

  test("reports a violation when a holder's in-use marker disappears while its lease is valid", () => {
    const leaving = (until: number) =>
      newScenario()
        .grant(10, '1.1#1', A, until)
        .call(52, '1.1#1', { is: 'left', from: 51, intact: false })
        .release(60, '1.1#1')
    expect(leaving(900).failedChecks).toEqual(['canary'])
    expect(leaving(50).failedChecks).toEqual([])
  })

  test('accepts late entry into the critical section by a holder that was stopped after its grant', () => {
    const scenario = newScenario()
      .grant(10, '2.1#1', B)
      .grant(1_010, '1.1#1', A)
      .call(1_020, '1.1#1', { is: 'entered', from: 1_019, found: null })
      .call(1_030, '2.1#1', { is: 'entered', from: 1_029, found: '1.1#1' })
      .release(1_035, '2.1#1', 'expired')
      .call(1_040, '1.1#1', { is: 'left', from: 1_039, intact: false })
      .release(1_041, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('accepts entry into the critical section by a holder that has not yet noticed a forced release', () => {
    const scenario = newScenario()
      .grant(10, '2.1#1', B)
      .coordinator(20, { is: 'forced', why: 'forced', from: 19, lock: LOCK, fields: [B] })
      .grant(30, '1.1#1', A)
      .call(32, '1.1#1', { is: 'entered', from: 31, found: null })
      .call(34, '2.1#1', { is: 'entered', from: 33, found: '1.1#1' })
      .release(36, '2.1#1', 'stolen')
      .call(40, '1.1#1', { is: 'left', from: 39, intact: false })
      .release(41, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('reports a lost update between two writes that were both made within their leases', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .wrote(20, '1.1#1', 'first')
      .release(30, '1.1#1')
      .grant(40, '2.1#1', B)
      .wrote(50, '2.1#1', 'first')
      .release(60, '2.1#1')
    expect(scenario.failedChecks).toEqual(['update'])
  })

  test('does not treat a lost update as a violation when an expired holder caused it', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .wrote(20, '1.1#1', 'first', 1_500)
      .release(1_600, '1.1#1', 'expired')
      .grant(1_040, '2.1#1', B)
      .wrote(1_050, '2.1#1', 'first')
      .release(1_060, '2.1#1')
    expect(scenario.failedChecks).toEqual([])
    expect(countWrites(scenario.history, scenario.history.holds)).toEqual({
      inTime: 1,
      late: 1,
      overwritten: 1,
      refused: 0,
    })
  })

  test('does not report a lost update for a write that was never acknowledged', () => {
    const scenario = newScenario()
      .grant(10, '1.1#1', A)
      .call(20, '1.1#1', { is: 'read', saw: 'first' })
      .call(21, '1.1#1', { is: 'write' })
      .grant(1_040, '2.1#1', B)
      .wrote(1_050, '2.1#1', 'first')
      .release(1_060, '2.1#1')
    expect(scenario.failedChecks).toEqual([])
  })
})

describe('checking liveness', () => {
  test('requires each lock to be granted again after a fault, within the longest TTL plus one second', () => {
    const again = (t: number) =>
      newScenario()
        .fault(0, 100)
        .grant(t, '1.1#1', A)
        .release(t + 10, '1.1#1')
    expect(again(6_050).failedChecksAtEnd).toEqual([])
    expect(again(6_150).failedChecksAtEnd).toEqual(['regrant'])
  })

  test('does not count a lock as idle while the lock is held or another fault is active', () => {
    const held = newScenario()
      .grant(10, '1.1#1', A, 9_000)
      .fault(20, 100)
      .grant(12_000, '2.1#1', B)
      .release(12_010, '2.1#1')
    expect(held.failedChecksAtEnd).toEqual([])
    const broken = newScenario().fault(0, 100).fault(200, 9_000).grant(12_000, '2.1#1', B)
    expect(broken.release(12_010, '2.1#1').failedChecksAtEnd).toEqual([])
  })

  test('counts a read/write lock as idle only while it is free', () => {
    const waiting = (heldUntil: number) =>
      new Scenario([{ kind: 'read-write', name: LOCK }])
        .call(0, '1.1#1', { is: 'invoke', lock: LOCK, waitMs: null, side: 'write' })
        .grantWith(10, '2.1#1', { owner: B, side: 'read', until: heldUntil })
        .release(heldUntil, '2.1#1')
        .call(60_000, '1.1#1', { is: 'refused', why: 'busy' })
    expect(waiting(51_000).failedChecksAtEnd).toEqual([])
    expect(waiting(49_000).failedChecksAtEnd).toEqual(['waiting'])
  })

  test('does not count a multi-lock as idle while one of its members is held', () => {
    const [part, whole] = ['left', LOCK]
    const scenario = (until: number) =>
      new Scenario([{ kind: 'multi', name: whole, members: [{ kind: 'lock', name: part }] }])
        .fault(0, 100)
        .grantWith(110, '1.1#1', { lock: part, owner: A, until })
        .release(until, '1.1#1')
        .grant(9_000, '2.1#1', B)
    const late = (until: number) =>
      checkHistory(scenario(until).history).filter(({ check, lock }) => check === 'regrant' && lock === whole)
    expect(late(8_000)).toEqual([])
    expect(late(2_000)).toHaveLength(1)
  })

  test('does not count a free member of a multi-lock as idle when no caller waits for that member', () => {
    const scenario = (waitMs?: number) => {
      const members = ['left', 'right'].map((name) => ({ kind: 'lock', name }) as const)
      const begun = new Scenario([{ kind: 'multi', name: LOCK, members }])
        .fault(0, 100)
        .grantWith(110, '1.1#1', { lock: 'left', owner: A, until: 8_000 })
      if (waitMs !== undefined)
        begun
          .call(120, '2.1#1', { is: 'invoke', lock: 'right', waitMs })
          .call(120 + waitMs, '2.1#1', { is: 'refused', why: 'busy' })
      return begun.release(8_000, '1.1#1').grantWith(8_100, '3.1#1', { lock: 'right', owner: B })
    }
    const late = (waitMs?: number) =>
      checkHistory(scenario(waitMs).history).filter(
        ({ check, lock }) => check === 'regrant' && lock === 'right',
      )
    expect(late()).toEqual([])
    expect(late(60)).toEqual([])
    expect(late(2_500)).toHaveLength(1)
  })

  const asked = (waitMs: number | null, abortMs?: number) =>
    newScenario().call(0, '1.1#1', { is: 'invoke', lock: LOCK, waitMs, abortMs })
  const refused = { is: 'refused', why: 'busy' } as const

  test('reports a call that settles too late, whether it has a timeout, an abort signal or neither', () => {
    expect(asked(100).call(5_500, '1.1#1', refused).failedChecksAtEnd).toEqual([])
    expect(asked(100).call(6_000, '1.1#1', refused).failedChecksAtEnd).toEqual(['waiting'])
    expect(asked(null, 100).call(6_000, '1.1#1', refused).failedChecksAtEnd).toEqual(['waiting'])
    expect(asked(null).call(39_000, '1.1#1', refused).failedChecksAtEnd).toEqual([])
    expect(asked(null).call(41_000, '1.1#1', refused).failedChecksAtEnd).toEqual(['waiting'])
  })

  test("does not count the time in which a process was stalled towards a call's duration", () => {
    const stalled = asked(100).process(5_000, '1.1', { is: 'stall', from: 100 })
    expect(stalled.call(6_000, '1.1#1', refused).failedChecksAtEnd).toEqual([])
  })

  test('allows a call extra time during faults only when the call has no timeout', () => {
    const unlimited = asked(null).fault(1_000, 9_000).grant(44_000, '2.1#1', B).release(44_010, '2.1#1')
    expect(unlimited.call(45_000, '1.1#1', refused).failedChecksAtEnd).not.toContain('waiting')
    const limited = asked(100).fault(0, 9_000).call(8_000, '1.1#1', refused)
    expect(limited.failedChecksAtEnd).toContain('waiting')
  })

  test('reports an unsettled call if its process exited normally, but not if the process was killed', () => {
    const gone = (killed: boolean) =>
      asked(null)
        .process(10, '1.1', { is: 'ended', left: 0 })
        .coordinator(11, { is: 'gone', who: '1.1', killed, how: 'exit 0' })
    expect(gone(false).failedChecksAtEnd).toEqual(['waiting'])
    expect(gone(true).failedChecksAtEnd).toEqual([])
  })

  test('requires every worker to acquire every lock in the final round', () => {
    const end = () =>
      newScenario()
        .coordinator(0, { is: 'drain', who: ['1.1'] })
        .process(50, '1.1', { is: 'ended', left: 0 })
        .coordinator(60, { is: 'gone', who: '1.1', killed: false, how: 'exit 0' })
    const last = (scenario: Scenario) =>
      scenario
        .call(9, '1.1#1', { is: 'invoke', lock: LOCK, waitMs: 15_000, final: true })
        .call(10, '1.1#1', { is: 'granted', owner: A, until: 998, ttlMs: TTL })
        .release(20, '1.1#1')
    expect(end().failedChecksAtEnd).toEqual(['final'])
    expect(last(end()).failedChecksAtEnd).toEqual([])
  })
})

describe('checking for leftovers', () => {
  const GHOST = 'client-a:9'

  /** A call of A's process gives up at 100, and the server shows its owner until `shownUntil`. */
  const gaveUp = (shownUntil: number) =>
    newScenario()
      .grant(10, '1.1#1', A)
      .release(20, '1.1#1')
      .call(50, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: 0 })
      .seen(60, GHOST)
      .call(100, '1.1#2', { is: 'refused', why: 'HOLDFAST_UNAVAILABLE' })
      .seen(shownUntil, GHOST)

  test('reports an owner that stays on the server more than 2.5 s after its call gave up', () => {
    expect(gaveUp(2_500).failedChecks).toEqual([])
    expect(gaveUp(2_700).failedChecks).toEqual(['ghost'])
  })

  test('tolerates a leftover owner when its worker was disconnected or killed', () => {
    expect(gaveUp(2_700).fault(90, 500, '1.1').failedChecks).toEqual([])
    expect(gaveUp(2_700).fault(90, 500, '2.1').failedChecks).toEqual(['ghost'])
    const killed = { is: 'gone', who: '1.1', killed: true, how: 'signal SIGKILL' } as const
    expect(gaveUp(2_700).coordinator(110, killed).failedChecks).toEqual([])
  })

  test('reports an owner that stays on the server after its release, unless it had a minimum hold', () => {
    const back = (keeps?: true) =>
      newScenario()
        .call(9, '1.1#1', { is: 'invoke', lock: LOCK, waitMs: 0, keeps })
        .call(10, '1.1#1', { is: 'granted', owner: A, until: 990, ttlMs: TTL })
        .release(20, '1.1#1')
        .seen(30, A)
    expect(back().failedChecks).toEqual(['ghost'])
    expect(back(true).failedChecks).toEqual([])
  })

  test('reports an owner that stays on the server too long after a release with an unknown outcome', () => {
    const scenario = (shownUntil: number) =>
      newScenario().grant(10, '1.1#1', A).release(20, '1.1#1', 'unknown').seen(shownUntil, A)
    expect(scenario(2_000).failedChecks).toEqual([])
    expect(scenario(3_000).failedChecks).toEqual(['ghost'])
  })

  test('ignores the leftover hash field of an expired reader', () => {
    const scenario = (count: number) =>
      newScenario().grant(10, '1.1#1', A).release(20, '1.1#1', 'unknown').seen(3_000, A, count)
    expect(scenario(1).failedChecks).toEqual(['ghost'])
    expect(scenario(0).failedChecks).toEqual([])
  })

  test('reports a hold count on the server that exceeds the nesting depth, unless a fault explains it', () => {
    const nested = () =>
      newScenario()
        .grant(10, '1.1#1', A)
        .call(20, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
        .call(25, '1.1#2', { is: 'granted', owner: A, until: 998, ttlMs: TTL })
        .release(40, '1.1#2', 'still-held')
        .release(60, '1.1#1')
    expect(nested().seen(22, A, 2).failedChecks).toEqual([])
    expect(nested().seen(30, A, 3).failedChecks).toEqual(['count'])
    expect(nested().seen(50, A, 2).failedChecks).toEqual(['count'])
    expect(nested().fault(38, 45).seen(50, A, 2).failedChecks).toEqual([])
  })

  test('tolerates the count of a nested acquire that the server applied after the lease had expired', () => {
    const expired = () =>
      newScenario()
        .grant(10, '1.1#1', A)
        .call(20, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
        .call(30, '1.1#1', { is: 'lost', reason: 'expired' })
        .call(40, '1.1#2', { is: 'refused', why: 'HOLDFAST_LEASE_LOST' })
        .release(50, '1.1#1', 'expired')
    expect(expired().seen(60, A, 2).failedChecks).not.toContain('count')
    expect(expired().seen(60, A, 3).failedChecks).toContain('count')
  })

  describe('a re-entry count that is too high after a nested acquire or release', () => {
    /** A nested hold takes `enterMs` to acquire and `leaveMs` to release. Its owner keeps the lock until 2,000. */
    const nested = (client: string, { enterMs = 5, leaveMs = 1 }) =>
      newScenario()
        .process(0, '1.1', { is: 'began', client })
        .grantWith(900, '1.1#1', { owner: A, until: 5_000 })
        .call(1_000, '1.1#2', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
        .call(1_000 + enterMs, '1.1#2', { is: 'granted', owner: A, until: 5_000, ttlMs: TTL })
        .call(1_900 - leaveMs, '1.1#2', { is: 'release' })
        .call(1_900, '1.1#2', { is: 'released', outcome: 'still-held' })
        .release(2_000, '1.1#1')

    test('is tolerated until the last release when the nested command timed out', () => {
      for (const slow of [{ enterMs: 252 }, { leaveMs: 252 }]) {
        expect(nested('valkey-glide', slow).seen(1_950, A, 2).failedChecks).toEqual([])
        // The other clients have no timeout of their own, so they received the reply.
        expect(nested('ioredis', slow).seen(1_950, A, 2).failedChecks).toEqual(['count'])
      }
      expect(nested('ioredis', { enterMs: 801 }).seen(1_950, A, 2).failedChecks).toEqual([])
    })

    test('is reported when it exceeds the deepest nesting that the worker reached', () => {
      expect(nested('valkey-glide', { enterMs: 252 }).seen(1_950, A, 3).failedChecks).toEqual(['count'])
    })

    test('is reported when the nested command did not time out, even if other commands were slow', () => {
      expect(nested('valkey-glide', { enterMs: 240 }).seen(1_950, A, 2).failedChecks).toEqual(['count'])
      const waited = newScenario()
        .process(0, '1.1', { is: 'began', client: 'valkey-glide' })
        .call(10, '1.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
        .call(900, '1.1#1', { is: 'granted', owner: A, until: 5_000, ttlMs: TTL })
        .grantWith(1_000, '1.1#2', { owner: A, until: 5_000, parent: '1.1#1' })
        .release(1_100, '1.1#2', 'still-held')
      expect(waited.seen(1_200, A, 2).failedChecks).toEqual(['count'])
      const later = waited
        .call(1_300, '1.1#3', { is: 'invoke', lock: LOCK, waitMs: null, parent: '1.1#1' })
        .call(1_600, '1.1#3', { is: 'granted', owner: A, until: 5_000, ttlMs: TTL })
      expect(later.failedChecks).toEqual(['count'])
    })
  })

  test('reports a worker that exits with pending work, crashes or has to be killed', () => {
    const ends = (left: number, how = 'exit 0', killed = false) =>
      newScenario()
        .process(10, '1.1', { is: 'ended', left })
        .coordinator(20, { is: 'gone', who: '1.1', killed, how })
    expect(ends(0).failedChecksAtEnd).toEqual([])
    expect(ends(1).failedChecksAtEnd).toEqual(['exit'])
    expect(ends(0, 'exit 1: TypeError').failedChecksAtEnd).toEqual(['exit'])
    const stays = newScenario()
      .coordinator(0, { is: 'drain', who: ['1.1'] })
      .coordinator(20, { is: 'gone', who: '1.1', killed: true, how: 'signal SIGKILL' })
    expect(stays.failedChecksAtEnd).toContain('exit')
  })

  test('allows expiring tombstones to remain, but not lock keys or subscriptions', () => {
    const tombstone = `redisson_unlock_latch:{${LOCK}}:${A}`
    const remains = (key: string, ttlMs: number, channels: string[] = []) =>
      newScenario().coordinator(10, { is: 'remains', keys: [{ key, ttlMs }], channels }).failedChecksAtEnd
    expect(remains(tombstone, 50_000)).toEqual([])
    const ofMutex = { key: `holdfast_mutex_tombstone:{${LOCK}}:${A}`, ttlMs: 50_000 }
    const mutex = new Scenario([{ kind: 'mutex', name: LOCK }])
    expect(mutex.coordinator(10, { is: 'remains', keys: [ofMutex], channels: [] }).failedChecksAtEnd).toEqual(
      [],
    )
    expect(remains(ofMutex.key, 50_000)).toEqual(['remains'])
    expect(remains(tombstone, -1)).toEqual(['remains'])
    expect(remains(LOCK, 900)).toEqual(['remains'])
    expect(remains(tombstone, 50_000, ['redisson_lock__channel:{stock}'])).toEqual(['remains'])
  })
})

test('the coverage check fails for every workload when the history is empty', () => {
  expect(checkHistory(newScenario().history).map(({ message: what }) => what)).toEqual([
    'the lock was held only 0 times',
    'a latch was counted down only 0 times',
    'an unleased semaphore completed a round only 0 times',
    'a lock was handed over only 0 times',
    'a shared semaphore was used only 0 times',
    'a shared latch was counted down only 0 times',
  ])
})

test('excerpt() shows the calls involved in a violation and the changes to the lock, without repeated events', () => {
  const scenario = newScenario()
    .call(5, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: 0 })
    .grant(10, '1.1#1', A)
    .call(15, '1.1#1', { is: 'until', until: 998 })
    .call(16, '1.1#1', { is: 'until', until: 1_050 })
    .seen(20, A)
    .seen(30, A)
    .seen(40, null)
    .release(900, '1.1#1')
  const [finding] = checkPartialHistory(scenario.history)
  if (finding === undefined) throw new Error('the history has no finding')
  const shown = excerpt(scenario.history, finding).map(({ is, t }) => `${is} ${String(t)}`)
  expect(shown).toEqual([
    ...['invoke 9', 'granted 10', 'until 16', 'seen 20.5'],
    ...['seen 40.5', 'release 900', 'released 901'],
  ])
})

test('readJournals() merges all files and skips the incomplete last line of a killed process', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-journal-'))
  try {
    new Journal(folder, '2.1').write({ t: 2, is: 'began', client: 'ioredis' })
    new Journal(folder, '1.1').write({ t: 1, is: 'began', client: 'ioredis' })
    writeFileSync(join(folder, '1.1.jsonl'), '{"t":3,"is":"sta', { flag: 'a' })
    expect(readJournals(folder)).toEqual([
      { t: 1, process: '1.1', is: 'began', client: 'ioredis' },
      { t: 2, process: '2.1', is: 'began', client: 'ioredis' },
    ])
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test('`lengthOutside` and `lengthInside` handle unsorted and overlapping input', () => {
  const span = { from: 0, to: 100 }
  const others = [
    { from: 50, to: 70 },
    { from: -10, to: 10 },
    { from: 60, to: 80 },
    { from: 99, to: Infinity },
  ]
  expect(lengthOutside(span, others)).toBe(59)
  expect(lengthInside(span, others)).toBe(41)
  expect(lengthInside({ from: 5, to: 1 }, others)).toBe(0)
})

test('`Random` gives the same sequence for the same seed', () => {
  const draw = (seed: string) => {
    const random = new Random(seed)
    return Array.from({ length: 200 }, () => random.between(1, 6))
  }
  expect(draw('a')).toEqual(draw('a'))
  expect(draw('a')).not.toEqual(draw('b'))
  expect(new Set(draw('a'))).toEqual(new Set([1, 2, 3, 4, 5, 6]))
})

test('parseArguments() accepts valid options and throws a TypeError for invalid ones', () => {
  expect(parseArguments(['--help'])).toBeUndefined()
  expect(parseArguments(['--short'])).toMatchObject({
    short: true,
    seconds: undefined,
    workerCount: undefined,
  })
  expect(parseArguments(['--object', 'mutex', '--workers', '3'])).toMatchObject({
    objects: ['mutex'],
    workerCount: 3,
  })
  for (const wrong of [
    ['--object', 'door'],
    ['--workers', '1'],
    ['--seconds', 'many'],
    ['--mutant', 'x'],
    ['-z'],
  ])
    expect(() => parseArguments(wrong)).toThrow(TypeError)
})
