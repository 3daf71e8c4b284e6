/** The safety checker excuses only what an injected fault can have caused: on that key, afterwards, and briefly. */
import { describe, expect, test } from 'vitest'
import { slotOf } from '../../../src/stores/redis/clients/slot.js'
import type { Votes } from '../../../safety/history/events.js'
import type { RollbackCause } from '../../../safety/checks/causes.js'
import { A, B, Scenario, LOCK } from './scenario.js'

const C = 'client-c:1'

describe('in the safety checker, a renewal lost in a failover', () => {
  /** Both replicas confirm A's grant until 5100. A renews at 600, and the primary is replaced at 650. */
  const renewed = (why: RollbackCause = 'renewals', acks = 2): Scenario =>
    new Scenario(undefined, { acks: acks === 2 ? 'all' : 'any', replicas: 2 })
      .replicaCount(1, 2)
      .waited(99, A, [acks, acks])
      .grantWith(100, '1.1#1', { owner: A, until: 5_100, ttlMs: 5_000 })
      .call(600, '1.1#1', { is: 'until', until: 5_600 })
      .coordinator(650, { is: 'rolled-back', from: why === 'renewals' ? 650 : 550, why })
  const enter = (scenario: Scenario, t: number): Scenario =>
    scenario.waited(t - 1, B, [2, 2]).grantWith(t, '1.2#1', { owner: B, until: t + 4_900, ttlMs: 5_000 })

  test.each(['renewals', 'split', 'alone', 'other'] as const)(
    'does not excuse a second holder before the deadline of a confirmed grant (%s)',
    (why) => {
      expect(enter(renewed(why), 800).release(4_900, '1.1#1').failedChecks).toEqual(['overlap'])
    },
  )

  test('excuses a second holder once the deadline of the confirmed grant has passed', () => {
    const scenario = enter(renewed(), 5_000)
    expect(scenario.overlaps).toEqual([
      { from: 5_000, to: 5_100, why: undefined },
      { from: 5_100, to: 5_600, why: 'renewals' },
    ])
    expect(enter(renewed(), 5_101).failedChecks).toEqual([])
  })

  test("sets the holder's deadline back to that of the last renewal before the failover, not that of the grant", () => {
    const scenario = renewed().call(400, '1.1#1', { is: 'until', until: 5_400 })
    expect(enter(scenario, 5_200).failedChecks).toEqual(['overlap'])
  })

  test('does not excuse a second holder once the new primary has renewed the lease', () => {
    const scenario = renewed().call(900, '1.1#1', { is: 'until', until: 5_900 })
    expect(enter(scenario, 5_200).release(5_300, '1.2#1').failedChecks).toEqual(['overlap'])
  })

  test("excuses neither a missing key nor a `stolen` result before the holder's deadline", () => {
    expect(renewed().seen(800, null).failedChecks).toEqual(['server'])
    expect(renewed().call(800, '1.1#1', { is: 'lost', reason: 'stolen' }).failedChecks).toEqual(['theft'])
    expect(renewed().call(5_200, '1.1#1', { is: 'lost', reason: 'stolen' }).failedChecks).toEqual([])
  })

  test('may be a nested acquire, whose loss does not count as losing the outer grant', () => {
    const scenario = renewed('split', 1).grantWith(610, '1.1#2', { owner: A, parent: '1.1#1', until: 5_600 })
    expect(enter(scenario, 800).failedChecks).toEqual(['overlap'])
  })

  test("does not disable the critical section and lost update checks before the holder's deadline", () => {
    const scenario = enter(renewed(), 800)
      .call(102, '1.1#1', { is: 'entered', from: 101, found: null })
      .call(802, '1.2#1', { is: 'entered', from: 801, found: '1.1#1' })
      .wrote(810, '1.1#1', 'first')
      .wrote(820, '1.2#1', 'first')
    expect(scenario.failedChecks).toEqual(['overlap', 'canary', 'update'])
  })
})

describe('in the safety checker, a grant lost in a failover', () => {
  /** The primary has no replicas from 5 on and is killed at 900. */
  const isolated = (kind: 'lock' | 'fenced' = 'lock'): Scenario =>
    new Scenario([{ kind, name: LOCK }])
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .coordinator(900, { is: 'rolled-back', from: 5, why: 'alone' })

  test('does not excuse a second holder before another primary can exist', () => {
    expect(isolated().grant(300, '2.1#1', B).release(400, '2.1#1').failedChecks).toEqual(['overlap'])
    expect(isolated().seen(300, null).failedChecks).toEqual(['server'])
    expect(isolated().grant(910, '2.1#1', B).failedChecks).toEqual([])
  })

  test('excuses a second holder once a replica is promoted, if the old primary is still running', () => {
    const promoted = (takeoverAt: number): Scenario =>
      new Scenario()
        .grant(10, '1.1#1', A)
        .grant(300, '2.1#1', B)
        .coordinator(900, { is: 'rolled-back', from: 5, why: 'other', takeoverAt })
    expect(promoted(290).failedChecks).toEqual([])
    expect(promoted(310).failedChecks).toEqual(['overlap'])
  })

  test('excuses a repeated fencing token only if the new primary issued it', () => {
    const repeated = (t: number): Scenario =>
      isolated('fenced').release(20, '1.1#1').grantWith(t, '2.1#1', { owner: B, token: 7 })
    expect(repeated(300).failedChecks).toEqual(['token'])
    expect(repeated(950).failedChecks).toEqual([])
  })

  test('does not excuse a second holder if the new primary renewed the lease', () => {
    const scenario = new Scenario([{ kind: 'fenced', name: LOCK }])
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .coordinator(200, { is: 'rolled-back', from: 5, why: 'other' })
      .call(400, '1.1#1', { is: 'until', until: 1_388 })
      .grantWith(500, '2.1#1', { owner: B, token: 7 })
    expect(scenario.failedChecks).toEqual(['overlap', 'token'])
  })
})

test('a failover in a cluster excuses violations only for keys in the slots of the failed primary', () => {
  const failover = (slot: number): Scenario =>
    new Scenario()
      .grant(10, '1.1#1', A)
      .coordinator(200, { is: 'rolled-back', from: 5, why: 'alone', slots: [{ from: slot, to: slot }] })
      .grant(300, '2.1#1', B)
  expect(failover(slotOf(LOCK)).failedChecks).toEqual([])
  expect(failover(slotOf(LOCK) + 1).failedChecks).toEqual(['overlap'])
})

describe('in the safety checker, a forced release', () => {
  /** A's key is removed at 100 and B enters. A believes in the lock until `noticedAt`. */
  const forced = (noticedAt: number, leased?: true): Scenario =>
    new Scenario()
      .grantWith(10, '1.1#1', { owner: A, leased })
      .fault(90, 400, null, 'locks released by force')
      .coordinator(100, { is: 'forced', from: 99, lock: LOCK, fields: [A] })
      .grant(110, '2.1#1', B)
      .release(noticedAt, '1.1#1', 'stolen')

  test("excuses the holder of a watchdog lease for a third of the TTL plus the time for the renewal's reply", () => {
    expect(forced(580).failedChecks).toEqual([])
    expect(forced(590).failedChecks).toEqual(['overlap'])
  })

  test("excuses the holder of a lease without a watchdog until the lease's deadline", () => {
    expect(forced(990, true).failedChecks).toEqual([])
  })

  test('excuses the holder for longer if its process stalls after the renewal is due', () => {
    const stall = { is: 'stall', from: 450 } as const
    expect(forced(780).process(650, '1.1', stall).failedChecks).toEqual([])
    expect(forced(790).process(650, '1.1', stall).failedChecks).toEqual(['overlap'])
    expect(forced(780).process(650, '2.1', stall).failedChecks).toEqual(['overlap'])
    expect(forced(780).process(400, '1.1', { ...stall, from: 200 }).failedChecks).toEqual(['overlap'])
  })

  test('excuses the holder for longer if a poll shows that the server was slow', () => {
    const poll = { is: 'seen', from: 450, lock: LOCK, holders: [{ field: B, count: 1 }] } as const
    expect(forced(610).coordinator(500, poll).failedChecks).toEqual([])
    expect(forced(620).coordinator(500, poll).failedChecks).toEqual(['overlap'])
  })

  test('excuses a holder until its deadline if its renewals cannot reach the server', () => {
    expect(forced(990).call(670, '1.1#1', { is: 'renewal-failed' }).failedChecks).toEqual([])
    expect(forced(990).fault(410, 900, '1.1').failedChecks).toEqual([])
    expect(forced(990).fault(410, 900, '2.1').failedChecks).toEqual(['overlap'])
  })

  test('does not excuse a violation that happened before the forced release', () => {
    const scenario = new Scenario()
      .grant(10, '1.1#1', A)
      .call(12, '1.1#1', { is: 'entered', from: 11, found: null })
      .grant(20, '2.1#1', B)
      .call(22, '2.1#1', { is: 'entered', from: 21, found: '1.1#1' })
      .wrote(30, '1.1#1', 'first')
      .wrote(40, '2.1#1', 'first')
      .call(50, '1.1#1', { is: 'lost', reason: 'stolen' })
      .coordinator(100, { is: 'forced', from: 99, lock: LOCK, fields: [A] })
    expect(scenario.failedChecks).toEqual(['overlap', 'theft', 'canary', 'update'])
  })

  test('does not excuse the expiry of a lease that the forced release did not remove', () => {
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
  const force = { is: 'forced', from: 99, lock: LOCK, fields: [A] } as const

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

  test('may arrive out of order if the grant was removed before its reply, but may not repeat', () => {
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

describe('excuses for leased permits', () => {
  /** All three permits are out, one is removed at 100, and then `more` further ones are granted. */
  const granted = (more: number): Scenario => {
    const scenario = new Scenario([{ kind: 'permits', name: LOCK, permits: 3 }])
      .grantWith(10, '1.1#1', { owner: A, permits: 2, ids: ['a', 'b'] })
      .grantWith(20, '2.1#1', { owner: B, ids: ['c'] })
      .coordinator(100, { is: 'forced', from: 99, lock: LOCK, fields: ['a'] })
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
  ])(
    'one permit removed by a fault excuses only one permit above the limit (%i extra grants)',
    (more, found) => {
      expect(granted(more).failedChecks).toEqual(found)
    },
  )
})

describe('in the safety checker, a second holder of a five-server red lock after one server loses the lock', () => {
  const votes = (...expiries: number[]): Votes => ({
    members: 5,
    others: expiries.map((until) => ({ field: A, until })),
  })
  const lost = (remaining: Votes | undefined): Scenario =>
    new Scenario([{ kind: 'red', name: LOCK }])
      .grant(10, '1.1#1', A)
      .coordinator(100, { is: 'forced', from: 99, lock: LOCK, fields: [A], votes: remaining })
      .grant(200, '2.1#1', B)
      .release(300, '2.1#1')

  test('is reported if the first holder still has three servers, or if its servers were not counted', () => {
    expect(lost(votes(1_010, 1_010, 1_010)).failedChecks).toEqual(['overlap'])
    expect(lost(undefined).failedChecks).toEqual(['overlap'])
  })

  test('is excused once the lock is free on a majority of servers', () => {
    expect(lost(votes(1_010, 1_010)).failedChecks).toEqual([])
    expect(lost(votes(150, 1_010, 1_010)).failedChecks).toEqual([])
    expect(lost(votes(250, 1_010, 1_010)).failedChecks).toEqual(['overlap'])
  })
})

describe('excuses for latches, unleased permits and wake-ups', () => {
  const semaphore = 'bare permits of all#1'
  const latch = 'latch of 1.1#1'
  const unrelatedForce = (from: number) => ({ is: 'forced', from, lock: LOCK, fields: [] }) as const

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

  test('a forced release of an unrelated lock does not excuse 10 permits in use with a limit of 3', () => {
    expect(shared(5).coordinator(101, unrelatedForce(100)).failedChecks).toEqual(['bare'])
  })

  test('data loss on the server excuses only as many extra permits as were in use at the time', () => {
    const duringUse = { is: 'wiped', from: 12 } as const
    expect(shared(2).coordinator(13, duringUse).failedChecks).toEqual([])
    expect(shared(3).coordinator(13, duringUse).failedChecks).toEqual(['bare'])
    expect(shared(2).coordinator(101, { is: 'wiped', from: 100 }).failedChecks).toEqual(['bare'])
  })

  test('three evictions do not excuse 10 permits in use with a limit of 3', () => {
    const scenario = shared(5)
    for (const from of [12, 200, 400]) scenario.coordinator(from + 1, { is: 'wiped', from })
    expect(scenario.failedChecks).toEqual(['bare'])
  })

  test('later data loss excuses extra permits if a command for those permits had an unknown outcome', () => {
    const unsettled = { is: 'unsettled', semaphore, permits: 1, invokedAt: 30 } as const
    expect(
      shared(2).process(50, '2.1', unsettled).coordinator(101, { is: 'wiped', from: 100 }).failedChecks,
    ).toEqual([])
  })

  test('exceeding the permit limit is not excused by later data loss', () => {
    expect(shared(2).coordinator(3_501, { is: 'wiped', from: 3_500 }).failedChecks).toEqual(['bare'])
    expect(
      shared(2).coordinator(3_500, { is: 'rolled-back', from: 3_400, why: 'alone' }).failedChecks,
    ).toEqual(['bare'])
    const round = { is: 'semaphore', semaphore, from: 10, most: 4, overAt: 20, overMs: 5, left: 3 } as const
    expect(
      new Scenario().process(80, '1.1', round).coordinator(51, { is: 'wiped', from: 50 }).failedChecks,
    ).toEqual(['bare'])
  })

  test('a latch that opened early is not excused by a forced release, a later flush or a flush of another server', () => {
    expect(early().coordinator(61, unrelatedForce(60)).failedChecks).toEqual(['latch'])
    expect(early().coordinator(61, { is: 'wiped', from: 60 }).failedChecks).toEqual(['latch'])
    expect(early().coordinator(21, { is: 'wiped', from: 20, slots: [] }).failedChecks).toEqual(['latch'])
    expect(early().coordinator(21, { is: 'wiped', from: 20 }).failedChecks).toEqual([])
  })

  test('a latch that opened early is not excused by a later failover', () => {
    expect(early().coordinator(120, { is: 'rolled-back', from: 120, why: 'renewals' }).failedChecks).toEqual([
      'latch',
    ])
    expect(early().coordinator(900, { is: 'rolled-back', from: 5, why: 'alone' }).failedChecks).toEqual([
      'latch',
    ])
    expect(early().coordinator(25, { is: 'rolled-back', from: 5, why: 'alone' }).failedChecks).toEqual([])
  })

  test('a lost wake-up is not excused by a forced release, or by a flush after the waiter was overdue', () => {
    const handed = {
      is: 'handed',
      lock: 'handed on',
      from: 900,
      releasedAt: 1_000,
      grantedAt: 4_000,
    } as const
    const waited = (): Scenario => new Scenario().process(4_000, '1.1', handed)
    expect(waited().coordinator(951, unrelatedForce(950)).failedChecks).toEqual(['wakeup'])
    expect(waited().coordinator(3_501, { is: 'wiped', from: 3_500 }).failedChecks).toEqual(['wakeup'])
  })
})
