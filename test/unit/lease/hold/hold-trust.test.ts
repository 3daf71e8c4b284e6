import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { wallOffset } from '../../../../src/lease/hold/deadline.ts'
import { Hold } from '../../../../src/lease/hold/hold.ts'

const target = { type: 'read', name: 'catalogue', displayName: 'catalogue' } as const

/** Creates a hold that trusts each acknowledgement for at most 10 s. */
function grant(ttlMs: number) {
  const clock = new ManualClock()
  const hold = new Hold({
    target,
    owner: 'client:1',
    sentOnce: true,
    engine: 'memory',
    clock,
    drift: 0,
    trustMs: 10_000,
    acknowledgement: { sentAtMs: clock.now(), wallOffsetMs: wallOffset(clock), ttlMs },
    onEnd: () => undefined,
  })
  const confirm = (ms: number, sentAtMs = clock.now()) => {
    hold.acknowledge({ sentAtMs, wallOffsetMs: wallOffset(clock), ttlMs: ms })
  }
  return { clock, hold, confirm }
}

describe('a hold that must be confirmed by the server at least every trustMs', () => {
  test('needs no renewal if its lease is shorter than trustMs', () => {
    const { hold } = grant(5_000)
    expect([hold.deadline.atMs, hold.renewable]).toEqual([4_998, false])
  })

  test('limits its deadline to trustMs when the lease is longer, and moves the deadline forward with each confirmation', () => {
    const { clock, hold, confirm } = grant(60_000)
    expect([hold.deadline.atMs, hold.renewable]).toEqual([9_998, true])
    for (let at = 5_000; at < 50_000; at += 5_000) {
      clock.block(5_000)
      confirm(hold.deadline.ttlToRequest(1))
      expect(hold.deadline.atMs).toBe(at + 9_998)
    }
  })

  test('requests only the remaining lease time in each renewal, and expires when the lease ends', () => {
    const { clock, hold, confirm } = grant(18_000)
    clock.block(5_000)
    expect(hold.deadline.ttlToRequest(1)).toBe(12_998)
    confirm(hold.deadline.ttlToRequest(1))
    clock.block(5_000)
    expect(hold.deadline.ttlToRequest(1)).toBe(7_998)
    confirm(hold.deadline.ttlToRequest(1))
    expect(hold.deadline.atMs).toBeGreaterThan(17_900)
    expect(hold.deadline.atMs).toBeLessThanOrEqual(17_998)
    expect(hold.renewable).toBe(false)
    clock.block(8_000)
    expect(hold.held).toBe(false)
  })

  test('keeps its deadline when an older request is acknowledged late', () => {
    const { clock, hold, confirm } = grant(60_000)
    clock.block(6_000)
    confirm(50_000)
    confirm(50_000, 3_000)
    expect(hold.deadline.atMs).toBe(15_998)
  })

  test('expires after trustMs without an acknowledgement', () => {
    const { clock, hold } = grant(60_000)
    clock.block(9_998)
    expect(hold.held).toBe(false)
    expect(hold.lossReason).toBe('expired')
  })
})
