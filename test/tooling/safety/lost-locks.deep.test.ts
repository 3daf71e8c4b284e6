/** Tests how the checker judges the restart pause and the refusal during evictions, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import type { LockKind } from '../../../safety/workloads/lock-specs.ts'
import { A, B, LOCK, Scenario } from './scenario.ts'

const C = 'client-b:2'
const LONG_LEASE = { ttlMs: 5_000, leased: true } as const

describe('after a restart without data, the safety checker', () => {
  /** The second worker has used the server, which loses A's key at 100, is gone at 110, and starts from 500 to 520. */
  const restarted = (kind: LockKind = 'lock'): Scenario => {
    const votes = { members: 3, others: [{ field: A, until: 5_000 }] }
    return new Scenario([{ kind, name: LOCK }])
      .grant(10, '2.1#1', C)
      .release(20, '2.1#1')
      .fault(90, 521, null, 'server restarted without its data')
      .coordinator(100, { is: 'forced', why: 'restarted', from: 99, lock: LOCK, fields: [A], votes })
      .coordinator(520, { is: 'restarted', from: 500, killedAt: 110 })
  }
  const withHolder = (kind?: LockKind): Scenario =>
    restarted(kind).grantWith(50, '1.1#1', { owner: A, until: 5_000, ...LONG_LEASE })

  test('reports a grant within 2 s, even without a second holder', () => {
    expect(restarted().grant(2_490, '2.1#2', B).failedChecks).toEqual(['restart'])
    expect(restarted().grant(2_500, '2.1#2', B).failedChecks).toEqual([])
  })

  test('does not excuse a second holder that skipped the pause', () => {
    const scenario = withHolder().grant(600, '2.1#2', B).release(700, '1.1#1', 'stolen')
    expect(scenario.failedChecks).toEqual(['overlap', 'restart'])
  })

  test('excuses a second holder in a new process, which cannot know of the restart', () => {
    const scenario = withHolder().grant(600, '2.2#1', B).release(700, '1.1#1', 'stolen')
    expect(scenario.failedChecks).toEqual([])
    expect(scenario.overlaps).toEqual([{ from: 600, to: 700, why: 'restarted' }])
  })

  test('allows a grant that the old server may have made', () => {
    expect(restarted().grant(600, '2.1#2', B, 1_080).failedChecks).toEqual([])
  })

  test('allows valkey-glide to grant until its last reading of the old server is a second old', () => {
    const glide = (): Scenario => restarted().process(1, '2.1', { is: 'began', client: 'valkey-glide' })
    expect(glide().grant(1_200, '2.1#2', B).failedChecks).toEqual([])
    expect(glide().grant(1_300, '2.1#2', B).failedChecks).toEqual(['restart'])
    const stalled = glide().process(300, '2.1', { is: 'stall', from: 100 })
    expect(stalled.grant(1_300, '2.1#2', B).failedChecks).toEqual([])
  })

  test("allows a red lock's grant within the pause, unless the first holder still has its other votes", () => {
    expect(restarted('red').grant(600, '2.1#2', B).failedChecks).toEqual([])
    const scenario = withHolder('red').grant(600, '2.1#2', B).release(700, '1.1#1', 'stolen')
    expect(scenario.failedChecks).toEqual(['overlap'])
  })

  test('gives the holder the length of the pause to notice the loss, although its renewals failed', () => {
    const failing = (): Scenario => withHolder().call(400, '1.1#1', { is: 'renewal-failed' })
    expect(failing().seen(2_510, null).failedChecks).toEqual([])
    expect(failing().seen(2_530, null).failedChecks).toEqual(['server'])
  })

  test('gives the holder more time if it stalls or has another fault', () => {
    const late = (): Scenario => withHolder().grant(2_600, '2.1#2', B).release(2_700, '1.1#1', 'stolen')
    expect(late().failedChecks).toEqual(['overlap'])
    expect(late().process(1_000, '1.1', { is: 'stall', from: 800 }).failedChecks).toEqual([])
    expect(late().fault(600, 2_400, '1.1').failedChecks).toEqual([])
  })
})

describe('while a server keeps evicting, the safety checker', () => {
  /** The evictions last from 100 to 3,100. The second worker's first grant among them is at 500. */
  const evicting = (slots?: []): Scenario =>
    new Scenario()
      .coordinator(3_100, { is: 'evicting', from: 100, slots })
      .grant(500, '2.1#1', C)
      .release(510, '2.1#1')

  test("reports a grant that was requested over 1.5 s after its process's first one", () => {
    expect(evicting().grant(2_000, '2.1#2', B).failedChecks).toEqual([])
    expect(evicting().grant(2_020, '2.1#2', B).failedChecks).toEqual(['eviction'])
  })

  test('allows a grant that is only recorded late', () => {
    expect(evicting().grant(2_500, '2.1#2', B, 2_900).failedChecks).toEqual([])
  })

  test("allows a process's first grant, and those after the evictions or from another shard", () => {
    expect(evicting().grant(2_500, '3.1#1', B).failedChecks).toEqual([])
    expect(evicting().grant(3_200, '2.1#2', B).failedChecks).toEqual([])
    expect(evicting([]).grant(2_500, '2.1#2', B).failedChecks).toEqual([])
  })

  test('allows a hand-off to a waiter in the same process', () => {
    const waiting = (releaseAt: number): Scenario =>
      evicting()
        .grant(1_800, '2.1#2', A)
        .release(releaseAt, '2.1#2')
        .call(2_400, '2.1#3', { is: 'invoke', lock: LOCK, waitMs: null })
        .call(2_500, '2.1#3', { is: 'granted', owner: B, until: 3_488, ttlMs: 1_000 })
    expect(waiting(2_498).failedChecks).toEqual([])
    expect(waiting(2_300).failedChecks).toEqual(['eviction'])
  })

  test('excuses a second holder only if its process may not have noticed the evictions', () => {
    const secondHolder = (call: string): Scenario =>
      evicting()
        .grant(2_000, '1.1#1', A)
        .coordinator(2_400, { is: 'forced', why: 'evicted', from: 2_399, lock: LOCK, fields: [A] })
        .grant(2_500, call, B)
        .release(2_600, '1.1#1', 'stolen')
    expect(secondHolder('3.1#1').overlaps).toEqual([{ from: 2_500, to: 2_600, why: 'evicted' }])
    expect(secondHolder('2.1#2').failedChecks).toEqual(['overlap', 'eviction'])
  })
})

describe('after evictions, the safety checker', () => {
  const idleFor = (ms: number, from = 4_000, slots?: []): Scenario =>
    new Scenario()
      .coordinator(3_100, { is: 'evicting', from: 100, slots })
      .process(from + ms + 1, '1.1', { is: 'idle', lock: 'idle', from, to: from + ms })

  test('reports a lease that is not renewed for over 3 s, not counting long stalls', () => {
    expect(idleFor(3_000).failedChecks).toEqual([])
    expect(idleFor(3_100).failedChecks).toEqual(['idle'])
    expect(idleFor(3_100).process(5_200, '1.1', { is: 'stall', from: 5_000 }).failedChecks).toEqual([])
  })

  test('expects no frequent renewals on another server, or long after the evictions', () => {
    expect(idleFor(8_000, 4_000, []).failedChecks).toEqual([])
    expect(idleFor(8_000, 30_000).failedChecks).toEqual([])
  })
})
