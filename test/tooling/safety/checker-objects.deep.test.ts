/** Tests the checks that are specific to one kind of lock, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import type { LockSpec } from '../../../safety/workloads/lock-specs.ts'
import { A, B, Scenario, LOCK } from './scenario.ts'

const C = 'client-c:1'
const scenarioFor = (spec: Omit<LockSpec, 'name'>): Scenario => new Scenario([{ name: LOCK, ...spec }])

describe('checking a read/write lock', () => {
  const locks = (): Scenario => scenarioFor({ kind: 'read-write' })
  const reads = { side: 'read' } as const
  const writes = { side: 'write' } as const

  test('accepts concurrent readers', () => {
    const scenario = locks()
      .grantWith(10, '1.1#1', { owner: A, ...reads })
      .grantWith(20, '2.1#1', { owner: B, ...reads })
      .snapshot(25, [
        { field: A, count: 1 },
        { field: B, count: 1 },
      ])
      .release(30, '1.1#1')
      .release(40, '2.1#1')
    expect(scenario.failedChecksAtEnd).toEqual([])
  })

  test.each([
    ['a writer admitted during a read', reads, writes],
    ['a reader admitted during a write', writes, reads],
    ['two writers', writes, writes],
  ])('reports %s', (_what, first, second) => {
    const scenario = locks()
      .grantWith(10, '1.1#1', { owner: A, ...first })
      .grantWith(40, '2.1#1', { owner: B, ...second })
      .release(50, '1.1#1')
      .release(60, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
    expect(scenario.overlaps).toEqual([{ from: 40, to: 50 }])
  })

  test("accepts a read nested in the same caller's write", () => {
    const scenario = locks()
      .grantWith(10, '1.1#1', { owner: A, ...writes })
      .grantWith(20, '1.1#2', { owner: A, ...reads, parent: '1.1#1' })
      .snapshot(25, [
        { field: `${A}:write`, count: 1 },
        { field: A, count: 1 },
      ])
      .release(30, '1.1#2', 'still-held')
      .release(40, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('reports a violation when the server lists the holder of a write lock as a reader', () => {
    const scenario = locks()
      .grantWith(10, '1.1#1', { owner: A, ...writes })
      .seen(20, A)
      .release(30, '1.1#1')
    expect(scenario.failedChecks).toContain('server')
  })

  test('reports a reader whose hold is missing on the server', () => {
    const scenario = locks()
      .grantWith(10, '1.1#1', { owner: A, ...reads })
      .seen(20, A, 0)
      .release(30, '1.1#1')
    expect(scenario.failedChecks).toContain('server')
  })
})

describe('checking a semaphore with leases', () => {
  const three = (): Scenario => scenarioFor({ kind: 'permits', permits: 3 })
  const taking = (id: string, permits = 1) => ({
    owner: id,
    permits,
    ids: Array.from({ length: permits }, (_, i) => `${id}${String(i)}`),
  })

  test('accepts all permits being in use at once', () => {
    const scenario = three()
      .grantWith(10, '1.1#1', taking('a'))
      .grantWith(20, '2.1#1', taking('b', 2))
      .release(30, '1.1#1')
      .grantWith(40, '3.1#1', taking('c'))
      .release(50, '2.1#1')
      .release(60, '3.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('reports how long the permit limit was exceeded, from the extra grant to the next release', () => {
    const scenario = three()
      .grantWith(10, '1.1#1', taking('a'))
      .grantWith(20, '2.1#1', taking('b', 2))
      .grantWith(40, '3.1#1', taking('c'))
      .release(55, '1.1#1')
      .release(70, '2.1#1')
      .release(80, '3.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
    expect(scenario.overlaps).toEqual([{ from: 40, to: 55 }])
  })

  test('reports an orphaned permit unless a killed worker may have acquired that permit', () => {
    const left = () =>
      three()
        .grantWith(10, '1.1#1', taking('a'))
        .release(20, '1.1#1')
        .call(50, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: 0, permits: 1 })
        .snapshot(60, [{ field: 'b0', count: 1 }])
        .snapshot(4_000, [{ field: 'b0', count: 1 }])
    expect(left().call(70, '2.1#1', { is: 'refused', why: 'busy' }).failedChecks).toEqual(['ghost'])
    const killed = { is: 'gone', who: '2.1', killed: true, how: 'signal SIGKILL' } as const
    expect(left().coordinator(70, killed).failedChecks).toEqual([])
  })

  test('reports a lease if one of its permits is missing on the server', () => {
    const taken = (): Scenario => three().grantWith(10, '1.1#1', taking('b', 2))
    const shown = (fields: readonly string[]) => fields.map((field) => ({ field, count: 1 }))
    expect(
      taken()
        .snapshot(20, shown(['b0', 'b1', 'x']))
        .release(30, '1.1#1').failedChecks,
    ).not.toContain('server')
    expect(
      taken()
        .snapshot(20, shown(['b0']))
        .release(30, '1.1#1').failedChecks,
    ).toContain('server')
  })

  test('reports a wrong permit count at the end of the run', () => {
    const left = (value: string) =>
      three().coordinator(10, { is: 'remains', keys: [{ key: LOCK, ttlMs: -1, value }], channels: [] })
        .failedChecksAtEnd
    expect(left('3')).toEqual([])
    expect(left('2')).toEqual(['remains'])
    expect(left('4')).toEqual(['remains'])
  })
})

describe('checking a multi-lock', () => {
  const members = [
    { kind: 'lock', name: LOCK },
    { kind: 'mutex', name: 'second' },
  ] as const
  const together = (): Scenario => new Scenario([{ kind: 'multi', name: 'both', members }])
  const both = (scenario: Scenario, t: number, call: string, owner: string): Scenario =>
    scenario
      .grantWith(t, call, { owner, lock: 'both' })
      .grantWith(t, `${call}/1`, { owner: `${owner}1`, whole: call })
      .grantWith(t, `${call}/2`, { owner: `${owner}2`, whole: call, lock: 'second' })
  const released = (scenario: Scenario, t: number, call: string): Scenario =>
    ['', '/1', '/2'].reduce((recorded, part) => recorded.release(t, call + part), scenario)

  test('reports a violation when another caller holds one member lock at the same time', () => {
    const scenario = both(together(), 10, '1.1#1', A)
    released(scenario, 40, '1.1#1')
    scenario.grantWith(30, '2.1#1', { owner: B, lock: 'second' }).release(50, '2.1#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
    expect(scenario.history.holdsOf('both')).toHaveLength(1)
  })

  test("accepts another caller taking a member after the multi-lock's release", () => {
    const scenario = both(together(), 10, '1.1#1', A)
    released(scenario, 20, '1.1#1')
    scenario.grantWith(30, '2.1#1', { owner: B, lock: 'second' }).release(50, '2.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('tolerates the loss of all member leases when a fault removed one member lock', () => {
    const scenario = both(together(), 10, '1.1#1', A)
    for (const part of ['', '/1', '/2']) scenario.call(50, `1.1#1${part}`, { is: 'lost', reason: 'stolen' })
    expect(scenario.failedChecks).toEqual(['theft'])
    scenario.coordinator(40, { is: 'forced', why: 'forced', from: 39, lock: 'second', fields: [`${A}2`] })
    expect(scenario.failedChecks).toEqual([])
  })
})

describe('checking a fenced lock', () => {
  const fenced = (): Scenario => scenarioFor({ kind: 'fenced' })

  test('accepts tokens that increase between holders and repeat on re-entry', () => {
    const scenario = fenced()
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .grantWith(20, '1.1#2', { owner: A, token: 7, parent: '1.1#1' })
      .release(25, '1.1#2', 'still-held')
      .release(30, '1.1#1')
      .grantWith(40, '2.1#1', { owner: B, token: 9 })
      .release(50, '2.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test.each([
    ['lower', 6],
    ['repeated', 7],
    ['missing', undefined],
  ])('reports a token that is %s', (_what, token) => {
    const scenario = fenced()
      .grantWith(10, '1.1#1', { owner: A, token: 7 })
      .release(30, '1.1#1')
      .grantWith(40, '2.1#1', { owner: B, token })
      .release(50, '2.1#1')
    expect(scenario.failedChecks).toEqual(['token'])
  })

  test('accepts a late write that the fencing check rejects, and reports a late write that passes the check', () => {
    const late = (): Scenario =>
      fenced()
        .grantWith(10, '1.1#1', { owner: A, token: 7 })
        .call(20, '1.1#1', { is: 'read', saw: '0.1#0' })
        .grantWith(1_100, '2.1#1', { owner: B, token: 8 })
        .call(1_110, '2.1#1', { is: 'read', saw: '0.1#0' })
        .call(1_120, '2.1#1', { is: 'write', fenced: true })
        .call(1_121, '2.1#1', { is: 'wrote' })
        .release(1_130, '2.1#1')
        .call(1_200, '1.1#1', { is: 'write', fenced: true })
    expect(late().call(1_201, '1.1#1', { is: 'stale' }).failedChecks).toEqual([])
    expect(late().call(1_201, '1.1#1', { is: 'wrote' }).failedChecks).toEqual(['fence'])
  })

  test("reports every key left after the run, except the lock's token counter without a TTL", () => {
    const left = (key: string, ttlMs: number) =>
      fenced().coordinator(10, { is: 'remains', keys: [{ key, ttlMs }], channels: [] }).failedChecksAtEnd
    expect(left(`redisson_lock_token:{${LOCK}}`, -1)).toEqual([])
    expect(left(`redisson_lock_token:{${LOCK}}`, 500)).toEqual(['remains'])
    expect(left('redisson_lock_token:{other}', -1)).toEqual(['remains'])
  })
})

describe('checking a fair lock', () => {
  const fair = (): Scenario => scenarioFor({ kind: 'fair' })
  const held = [{ field: A, count: 1 }]
  const granted = (owner: string) => ({ is: 'granted', owner, until: 900, ttlMs: 1_000 }) as const
  const waiting = (): Scenario =>
    fair()
      .grant(10, '1.1#1', A)
      .call(15, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
      .call(16, '3.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
      .snapshot(20, held, [B, C])

  /** Grants the lock to the last waiter in the queue first. */
  const overtaken = (scenario: Scenario): Scenario =>
    scenario
      .release(30, '1.1#1')
      .call(40, '3.1#1', granted(C))
      .release(50, '3.1#1')
      .call(60, '2.1#1', granted(B))
      .release(70, '2.1#1')

  test('accepts grants in queue order', () => {
    const scenario = waiting()
      .release(30, '1.1#1')
      .call(40, '2.1#1', granted(B))
      .release(50, '2.1#1')
      .call(60, '3.1#1', granted(C))
      .release(70, '3.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('reports a waiter that overtakes another', () => {
    const scenario = overtaken(waiting())
    expect(scenario.failedChecks).toEqual(['order'])
  })

  test('reports an overtaken waiter even if its notification was lost', () => {
    const late = (t: number, fault: string) =>
      waiting()
        .fault(25, 35, null, fault)
        .release(30, '1.1#1')
        .snapshot(t, [], [B, C])
        .grantWith(t + 10, '3.1#2', { owner: C })
        .release(t + 20, '3.1#2')
        .call(t + 30, '2.1#1', { ...granted(B), until: t + 900 })
        .release(t + 40, '2.1#1').failedChecks
    expect(late(2_000, 'connections cut')).toContain('order')
    expect(late(2_000, 'notifications lost')).toContain('order')
    // While the fault lasts, cut connections explain the overtaking, and lost notifications do not.
    expect(late(32, 'connections cut')).not.toContain('order')
    expect(late(32, 'notifications lost')).toContain('order')
  })

  test('reports a new caller that bypasses the queue', () => {
    const scenario = fair()
      .grant(10, '1.1#1', A)
      .call(15, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: null })
      .snapshot(20, held, [B])
      .release(30, '1.1#1')
      .grant(40, '3.1#1', C)
      .release(50, '3.1#1')
      .call(60, '2.1#1', { is: 'granted', owner: B, until: 900, ttlMs: 1_000 })
      .release(70, '2.1#1')
    expect(scenario.failedChecks).toEqual(['order'])
  })

  test('tolerates a waiter being overtaken while it is disconnected', () => {
    const scenario = overtaken(waiting().fault(25, 45, '2.1'))
    expect(scenario.failedChecks).not.toContain('order')
  })

  test.each([
    ['is tolerated when the outage was long enough for its queue entry to expire', -1_300, []],
    ['is reported when the outage was too short for its queue entry to expire', -1_100, ['order']],
  ])('overtaking a recently disconnected waiter %s', (_what, cutAt, found) => {
    const scenario = overtaken(waiting().fault(cutAt, -200, '2.1'))
    expect(scenario.failedChecks).toEqual(found)
  })

  test.each([
    ['is tolerated when one outage directly follows the other', -700, []],
    ['is reported if there is a gap between them', -600, ['order']],
  ])('overtaking a waiter after two short outages %s', (_what, againAt, found) => {
    const scenario = overtaken(waiting().fault(-1_300, -700, '2.1').fault(againAt, -200, '2.1'))
    expect(scenario.failedChecks).toEqual(found)
  })

  test.each([
    ['is tolerated shortly after a failover', -2_900, -4_000, []],
    ['is reported long after a failover', -3_100, -4_000, ['order']],
    ['is reported shortly after a fault that caused no failover', -2_900, -9_000, ['order']],
  ])('overtaking a waiter %s', (_what, healedAt, lostAt, found) => {
    const scenario = overtaken(
      waiting()
        .fault(-5_000, healedAt)
        .coordinator(lostAt, { is: 'rolled-back', from: lostAt, why: 'renewals' }),
    )
    expect(scenario.failedChecks).toEqual(found)
  })

  test('reports a queue entry that stays after its waiter gave up', () => {
    const scenario = waiting()
      .call(5, '2.1#1', { is: 'invoke', lock: LOCK, waitMs: 100 })
      .call(105, '2.1#1', { is: 'refused', why: 'HOLDFAST_WAIT_TIMEOUT' })
      .call(106, '2.1#2', { is: 'invoke', lock: LOCK, waitMs: 0 })
      .call(107, '2.1#2', { is: 'granted', owner: 'client-b:2', until: 500, ttlMs: 1_000 })
      .snapshot(9_000, [], [B])
    expect(scenario.failedChecks).toContain('ghost')
  })
})
