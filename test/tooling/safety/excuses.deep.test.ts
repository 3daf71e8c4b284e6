/** The safety checker excuses only what an injected fault can have caused: on that key, afterwards, and briefly. */
import { describe, expect, test } from 'vitest'
import { slotOf } from '../../../src/stores/redis/clients/slot.ts'
import type { Votes } from '../../../safety/history/events.ts'
import type { RollbackCause } from '../../../safety/checks/causes.ts'
import { A, B, Scenario, LOCK } from './scenario.ts'

const C = 'client-c:1'

describe('when a failover loses a renewal, the safety checker', () => {
  /** Both replicas confirm A's grant until 5100. A renews at 600, and the primary is replaced at 650. */
  const renewed = (why: RollbackCause = 'renewals', acks = 2): Scenario =>
    new Scenario(undefined, { acks: acks === 2 ? 'all' : 'default', replicas: 2 })
      .replicaCount(1, 2)
      .waited(99, A, [acks, acks])
      .grantWith(100, '1.1#1', { owner: A, until: 5_100, ttlMs: 5_000 })
      .call(600, '1.1#1', { is: 'until', until: 5_600 })
      .coordinator(650, { is: 'rolled-back', from: why === 'renewals' ? 650 : 550, why })
  const enter = (scenario: Scenario, t: number): Scenario =>
    scenario.waited(t - 1, B, [2, 2]).grantWith(t, '1.2#1', { owner: B, until: t + 4_900, ttlMs: 5_000 })

  test.each(['renewals', 'split', 'alone', 'other'] as const)(
    "reports a second holder while the first holder's replicated grant is still valid (cause of the loss: %s)",
    (why) => {
      expect(enter(renewed(why), 800).release(4_900, '1.1#1').failedChecks).toEqual(['overlap'])
    },
  )

  test("tolerates a second holder once the first holder's replicated grant has expired", () => {
    const scenario = enter(renewed(), 5_000)
    expect(scenario.overlaps).toEqual([
      { from: 5_000, to: 5_100, why: undefined },
      { from: 5_100, to: 5_600, why: 'renewals' },
    ])
    expect(enter(renewed(), 5_101).failedChecks).toEqual([])
  })

  test('treats the lease as valid until the deadline of the last renewal that survived', () => {
    const scenario = renewed().call(400, '1.1#1', { is: 'until', until: 5_400 })
    expect(enter(scenario, 5_200).failedChecks).toEqual(['overlap'])
  })

  test("reports a second holder once the new primary has renewed the first holder's lease", () => {
    const scenario = renewed().call(900, '1.1#1', { is: 'until', until: 5_900 })
    expect(enter(scenario, 5_200).release(5_300, '1.2#1').failedChecks).toEqual(['overlap'])
  })

  test("still reports a missing key or a `stolen` lease before the holder's deadline", () => {
    expect(renewed().seen(800, null).failedChecks).toEqual(['server'])
    expect(renewed().call(800, '1.1#1', { is: 'lost', reason: 'stolen' }).failedChecks).toEqual(['theft'])
    expect(renewed().call(5_200, '1.1#1', { is: 'lost', reason: 'stolen' }).failedChecks).toEqual([])
  })

  test('reports a second holder when the failover lost only a re-entry and kept the original grant', () => {
    const scenario = renewed('split', 1).grantWith(610, '1.1#2', { owner: A, parent: '1.1#1', until: 5_600 })
    expect(enter(scenario, 800).failedChecks).toEqual(['overlap'])
  })

  test("still reports overlapping critical sections and lost updates before the holder's deadline", () => {
    const scenario = enter(renewed(), 800)
      .call(102, '1.1#1', { is: 'entered', from: 101, found: null })
      .call(802, '1.2#1', { is: 'entered', from: 801, found: '1.1#1' })
      .wrote(810, '1.1#1', 'first')
      .wrote(820, '1.2#1', 'first')
    expect(scenario.failedChecks).toEqual(['overlap', 'canary', 'update'])
  })
})

describe('when a failover loses a grant, the safety checker', () => {
  /** The primary has no replicas from 5 on and is killed at 900. */
  const isolated = (kind: 'lock' | 'fenced' = 'lock'): Scenario =>
    new Scenario([{ kind, name: LOCK }])
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .coordinator(900, { is: 'rolled-back', from: 5, why: 'alone' })

  test('reports a second holder that got the lock before any replica was promoted', () => {
    expect(isolated().grant(300, '2.1#1', B).release(400, '2.1#1').failedChecks).toEqual(['overlap'])
    expect(isolated().seen(300, null).failedChecks).toEqual(['server'])
    expect(isolated().grant(910, '2.1#1', B).failedChecks).toEqual([])
  })

  test('tolerates a second holder as soon as a replica is promoted, even while the old primary is running', () => {
    const promoted = (takeoverAt: number): Scenario =>
      new Scenario()
        .grant(10, '1.1#1', A)
        .grant(300, '2.1#1', B)
        .coordinator(900, { is: 'rolled-back', from: 5, why: 'other', takeoverAt })
    expect(promoted(290).failedChecks).toEqual([])
    expect(promoted(310).failedChecks).toEqual(['overlap'])
  })

  test('tolerates a repeated fencing token only if the new primary issued it', () => {
    const repeated = (t: number): Scenario =>
      isolated('fenced').release(20, '1.1#1').grantWith(t, '2.1#1', { owner: B, token: 7 })
    expect(repeated(300).failedChecks).toEqual(['token'])
    expect(repeated(950).failedChecks).toEqual([])
  })

  test("reports a second holder if the new primary renewed the first holder's lease", () => {
    const scenario = new Scenario([{ kind: 'fenced', name: LOCK }])
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .coordinator(200, { is: 'rolled-back', from: 5, why: 'other' })
      .call(400, '1.1#1', { is: 'until', until: 1_388 })
      .grantWith(500, '2.1#1', { owner: B, token: 7 })
    expect(scenario.failedChecks).toEqual(['overlap', 'token'])
  })
})

test("after a cluster failover, the safety checker tolerates violations only for keys in the failed primary's slots", () => {
  const failover = (slot: number): Scenario =>
    new Scenario()
      .grant(10, '1.1#1', A)
      .coordinator(200, { is: 'rolled-back', from: 5, why: 'alone', slots: [{ from: slot, to: slot }] })
      .grant(300, '2.1#1', B)
  expect(failover(slotOf(LOCK)).failedChecks).toEqual([])
  expect(failover(slotOf(LOCK) + 1).failedChecks).toEqual(['overlap'])
})

describe('after a forced release, the safety checker', () => {
  /** A's key is removed at 100 and B enters. A believes in the lock until `noticedAt`. */
  const forced = (noticedAt: number, leased?: true): Scenario =>
    new Scenario()
      .grantWith(10, '1.1#1', { owner: A, leased })
      .fault(90, 400, null, 'locks released by force')
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A] })
      .grant(110, '2.1#1', B)
      .release(noticedAt, '1.1#1', 'stolen')

  test('gives the holder until the reply to its next watchdog renewal to notice the loss', () => {
    expect(forced(580).failedChecks).toEqual([])
    expect(forced(590).failedChecks).toEqual(['overlap'])
  })

  test('gives the holder of a fixed lease until the reply to its next check', () => {
    expect(forced(580, true).failedChecks).toEqual([])
    expect(forced(590, true).failedChecks).toEqual(['overlap'])
  })

  test('expects that check after a third of `lockWatchdogTimeout`, however long the fixed lease is', () => {
    const scenario = new Scenario()
      .grantWith(10, '1.1#1', { owner: A, leased: true, ttlMs: 5_000, until: 4_950 })
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A] })
    expect(scenario.seen(570, null).failedChecks).toEqual([])
    expect(scenario.seen(590, null).failedChecks).toEqual(['server'])
  })

  test('counts the time until that check from the end of a nested call', () => {
    const nested = (noticedAt: number): Scenario =>
      forced(noticedAt, true).grantWith(50, '1.1#2', { owner: A, parent: '1.1#1' }).release(300, '1.1#2')
    expect(nested(780).failedChecks).toEqual([])
    expect(nested(790).failedChecks).toEqual(['overlap'])
  })

  test("takes another lease's failed renewal for a failed check, but only in that process and at that time", () => {
    const failed = (call: string, at: number, leased?: true): Scenario =>
      forced(990, leased)
        .grantWith(5, call, { owner: C, lock: 'other' })
        .call(at, call, { is: 'renewal-failed' })
    expect(failed('1.1#2', 670, true).failedChecks).toEqual([])
    expect(failed('1.1#2', 50, true).failedChecks).toEqual(['overlap'])
    expect(failed('3.1#1', 670, true).failedChecks).toEqual(['overlap'])
    expect(failed('1.1#2', 670).failedChecks).toEqual(['overlap'])
  })

  test('gives the holder more time to notice the loss when its process stalls during the next renewal', () => {
    const stall = { is: 'stall', from: 450 } as const
    expect(forced(780).process(650, '1.1', stall).failedChecks).toEqual([])
    expect(forced(790).process(650, '1.1', stall).failedChecks).toEqual(['overlap'])
    expect(forced(780).process(650, '2.1', stall).failedChecks).toEqual(['overlap'])
    expect(forced(780).process(400, '1.1', { ...stall, from: 200 }).failedChecks).toEqual(['overlap'])
  })

  test('gives the holder more time to notice the loss when the server was slow to reply', () => {
    const poll = { is: 'seen', from: 450, lock: LOCK, holders: [{ field: B, count: 1 }] } as const
    expect(forced(610).coordinator(500, poll).failedChecks).toEqual([])
    expect(forced(620).coordinator(500, poll).failedChecks).toEqual(['overlap'])
  })

  test('gives the holder until its deadline to notice the loss when its renewals cannot reach the server', () => {
    expect(forced(990).call(670, '1.1#1', { is: 'renewal-failed' }).failedChecks).toEqual([])
    expect(forced(990).fault(410, 900, '1.1').failedChecks).toEqual([])
    expect(forced(990).fault(410, 900, '2.1').failedChecks).toEqual(['overlap'])
  })

  test('still reports a violation that happened before the forced release', () => {
    const scenario = new Scenario()
      .grant(10, '1.1#1', A)
      .call(12, '1.1#1', { is: 'entered', from: 11, found: null })
      .grant(20, '2.1#1', B)
      .call(22, '2.1#1', { is: 'entered', from: 21, found: '1.1#1' })
      .wrote(30, '1.1#1', 'first')
      .wrote(40, '2.1#1', 'first')
      .call(50, '1.1#1', { is: 'lost', reason: 'stolen' })
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A] })
    expect(scenario.failedChecks).toEqual(['overlap', 'theft', 'canary', 'update'])
  })

  test('still reports the expiry of a lease that the forced release did not remove', () => {
    const scenario = new Scenario()
      .grant(10, '1.1#1', A)
      .fault(90, 400, null, 'locks released by force')
      .call(998, '1.1#1', { is: 'lost', reason: 'expired' })
    expect(scenario.failedChecks).toEqual(['kept'])
  })
})

describe('in the safety checker, fencing tokens', () => {
  const fenced = (): Scenario =>
    new Scenario([{ kind: 'fenced', name: LOCK }])
      .grantWith(5, '3.1#1', { owner: C, token: 5 })
      .release(8, '3.1#1')
  const force = { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A] } as const

  test('must increase after a forced release', () => {
    const next = (token: number): Scenario =>
      fenced()
        .grantWith(10, '1.1#1', { owner: A, token: 7 })
        .coordinator(100, force)
        .grantWith(110, '2.1#1', { owner: B, token })
        .release(200, '1.1#1', 'stolen')
    expect(next(8).failedChecks).toEqual([])
    expect(next(7).failedChecks).toEqual(['token'])
  })

  test('must increase after a lost renewal', () => {
    const scenario = fenced()
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .call(340, '1.1#1', { is: 'until', until: 1_328 })
      .coordinator(350, { is: 'rolled-back', from: 350, why: 'renewals' })
      .grantWith(1_020, '2.1#1', { owner: B, token: 7 })
    expect(scenario.failedChecks).toEqual(['token'])
  })

  test('must be unique but may arrive out of order when a lock is force-released during its grant', () => {
    const late = (token: number): Scenario =>
      fenced()
        .coordinator(100, force)
        .grantWith(110, '2.1#1', { owner: B, token: 8 })
        .grantWith(120, '1.1#1', { owner: A, token })
        .release(200, '1.1#1', 'stolen')
    expect(late(7).failedChecks).toEqual([])
    expect(late(8).failedChecks).toEqual(['token'])
    expect(late(4).failedChecks).toEqual(['token'])
  })
})

describe('when a fault removes a leased permit, the safety checker', () => {
  /** All three permits are out, one is removed at 100, and then `more` further ones are granted. */
  const granted = (more: number): Scenario => {
    const scenario = new Scenario([{ kind: 'permits', name: LOCK, permits: 3 }])
      .grantWith(10, '1.1#1', { owner: A, permits: 2, ids: ['a', 'b'] })
      .grantWith(20, '2.1#1', { owner: B, ids: ['c'] })
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: ['a'] })
    for (let i = 0; i < more; i++)
      scenario
        .grantWith(110 + i, `3.1#${i}`, { owner: `client-c:${i}`, ids: [`d${i}`] })
        .release(200, `3.1#${i}`)
    return scenario
  }

  test.each([
    [1, []],
    [2, ['overlap']],
    [4, ['overlap']],
  ])('tolerates at most one permit above the limit (tested with %i extra grants)', (more, found) => {
    expect(granted(more).failedChecks).toEqual(found)
  })
})

describe("when one of a red lock's five servers loses the key, the safety checker", () => {
  const votes = (...expiries: number[]): Votes => ({
    members: 5,
    others: expiries.map((until) => ({ field: A, until })),
  })
  const lost = (remaining: Votes | undefined): Scenario =>
    new Scenario([{ kind: 'red', name: LOCK }])
      .grant(10, '1.1#1', A)
      .coordinator(100, { is: 'forced', why: 'forced', from: 99, lock: LOCK, fields: [A], votes: remaining })
      .grant(200, '2.1#1', B)
      .release(300, '2.1#1')

  test('reports a second holder unless the first holder is known to have lost its majority', () => {
    expect(lost(votes(1_010, 1_010, 1_010)).failedChecks).toEqual(['overlap'])
    expect(lost(undefined).failedChecks).toEqual(['overlap'])
  })

  test('tolerates a second holder once the lock is free on a majority of servers', () => {
    expect(lost(votes(1_010, 1_010)).failedChecks).toEqual([])
    expect(lost(votes(150, 1_010, 1_010)).failedChecks).toEqual([])
    expect(lost(votes(250, 1_010, 1_010)).failedChecks).toEqual(['overlap'])
  })
})

describe('for latches, semaphores without leases and wake-ups, the safety checker', () => {
  const semaphore = 'unleased permits of all#1'
  const latch = 'latch of 1.1#1'
  const unrelatedForce = (from: number) =>
    ({ is: 'forced', why: 'forced', from, lock: LOCK, fields: [] }) as const

  /** The semaphore of three permits is first used at 5. From 3,000 on, `workers` have two permits each. */
  const shared = (workers: number): Scenario => {
    const scenario = new Scenario()
    scenario.process(20, '1.1', { is: 'used', semaphore, permits: 1, invokedAt: 5, from: 10, to: 20 })
    for (let worker = 1; worker <= workers; worker++) {
      const use = { semaphore, permits: 2, invokedAt: 2_990, from: 3_000, to: 3_015 }
      scenario.process(3_016, `${worker}.1`, { is: 'used', ...use })
    }
    return scenario.process(3_900, '1.1', {
      is: 'used',
      semaphore,
      permits: 1,
      invokedAt: 3_800,
      from: 3_810,
      to: 3_820,
    })
  }
  const early = (): Scenario =>
    new Scenario().process(80, '1.1', { is: 'latch', latch, from: 10, lastAt: 50, openedAt: 30 })

  test('reports 10 permits in use with a limit of 3, even after the forced release of an unrelated lock', () => {
    expect(shared(5).coordinator(101, unrelatedForce(100)).failedChecks).toEqual(['unleased'])
  })

  test('tolerates only as many extra permits as were in use when the server lost its data', () => {
    const duringUse = { is: 'wiped', why: 'flushed', from: 12 } as const
    expect(shared(2).coordinator(13, duringUse).failedChecks).toEqual([])
    expect(shared(3).coordinator(13, duringUse).failedChecks).toEqual(['unleased'])
    expect(shared(2).coordinator(101, { is: 'wiped', why: 'flushed', from: 100 }).failedChecks).toEqual([
      'unleased',
    ])
  })

  test('reports 10 permits in use with a limit of 3, even after three evictions', () => {
    const scenario = shared(5)
    for (const from of [12, 200, 400]) scenario.coordinator(from + 1, { is: 'wiped', why: 'flushed', from })
    expect(scenario.failedChecks).toEqual(['unleased'])
  })

  test('tolerates extra permits after data loss if a permit command had an unknown outcome', () => {
    const unsettled = { is: 'unsettled', semaphore, permits: 1, invokedAt: 30 } as const
    expect(
      shared(2).process(50, '2.1', unsettled).coordinator(101, { is: 'wiped', why: 'flushed', from: 100 })
        .failedChecks,
    ).toEqual([])
  })

  test('reports an exceeded permit limit when the server lost data only afterwards', () => {
    expect(shared(2).coordinator(3_501, { is: 'wiped', why: 'flushed', from: 3_500 }).failedChecks).toEqual([
      'unleased',
    ])
    expect(
      shared(2).coordinator(3_500, { is: 'rolled-back', from: 3_400, why: 'alone' }).failedChecks,
    ).toEqual(['unleased'])
    const round = { is: 'semaphore', semaphore, from: 10, most: 4, overAt: 20, overMs: 5, left: 3 } as const
    expect(
      new Scenario().process(80, '1.1', round).coordinator(51, { is: 'wiped', why: 'flushed', from: 50 })
        .failedChecks,
    ).toEqual(['unleased'])
  })

  test('still reports a latch that opened early when the only faults were unrelated to the latch', () => {
    expect(early().coordinator(61, unrelatedForce(60)).failedChecks).toEqual(['latch'])
    expect(early().coordinator(61, { is: 'wiped', why: 'flushed', from: 60 }).failedChecks).toEqual(['latch'])
    expect(
      early().coordinator(21, { is: 'wiped', why: 'flushed', from: 20, slots: [] }).failedChecks,
    ).toEqual(['latch'])
    expect(early().coordinator(21, { is: 'wiped', why: 'flushed', from: 20 }).failedChecks).toEqual([])
  })

  test('reports a latch that opened early when a failover happened only afterwards', () => {
    expect(early().coordinator(120, { is: 'rolled-back', from: 120, why: 'renewals' }).failedChecks).toEqual([
      'latch',
    ])
    expect(early().coordinator(900, { is: 'rolled-back', from: 5, why: 'alone' }).failedChecks).toEqual([
      'latch',
    ])
    expect(early().coordinator(25, { is: 'rolled-back', from: 5, why: 'alone' }).failedChecks).toEqual([])
  })

  test('still reports a missed wake-up when an unrelated or later fault cannot explain it', () => {
    const handed = {
      is: 'handed',
      lock: 'handed on',
      from: 900,
      releasedAt: 1_000,
      grantedAt: 4_000,
    } as const
    const waited = (): Scenario => new Scenario().process(4_000, '1.1', handed)
    expect(waited().coordinator(951, unrelatedForce(950)).failedChecks).toEqual(['wakeup'])
    expect(waited().coordinator(3_501, { is: 'wiped', why: 'flushed', from: 3_500 }).failedChecks).toEqual([
      'wakeup',
    ])
  })
})
