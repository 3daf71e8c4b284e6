/** Holdfast's scripts and a simulated Redisson client share one lock. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { eventually } from '../../../support/eventually.ts'
import { remainderOf } from '../../../support/ttl.ts'
import { PeerLock } from '../../../compat/imitation/lock.ts'
import { hash, ScriptFixture, text } from './fixture.ts'
import {
  TOMBSTONE_KEY,
  LOCK as lock,
  LOCK_CHANNEL,
  OTHER,
  OWNER,
  tombstoneEntry,
  locks,
  unlocked,
} from './arguments.ts'

let fixture: ScriptFixture
let peer: PeerLock

beforeAll(async () => {
  fixture = await ScriptFixture.open()
  peer = new PeerLock(fixture.raw, lock, OTHER)
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

const acquire = (args: Partial<scripts.LockAcquireArgs> = {}): Promise<scripts.LockAcquireReply> =>
  fixture.run(scripts.lockAcquire, locks.acquire(args)).then(({ reply }) => reply)

const LATCH = 'redisson_unlock_latch:{orders:42}:3f0c'

describe('the simulated Redisson lock', () => {
  test('counts re-entries, publishes only on the final unlock, and ignores an extra unlock', async () => {
    const first = await fixture.act(() => peer.tryAcquire(20_000))
    expect(first).toEqual({
      reply: undefined,
      keys: { [lock]: hash({ [OTHER]: '1' }, 20_000) },
      messages: [],
    })
    const second = await fixture.act(() => peer.tryAcquire(10_000))
    expect(second.keys).toEqual({ [lock]: hash({ [OTHER]: '2' }, 10_000) })
    const unlockedAtMs = Date.now()
    const partial = await fixture.act(() => peer.unlock('3f0c', { leaseMs: 20_000, keepLatch: true }))
    expect(partial).toEqual({
      reply: 0,
      keys: { [lock]: hash({ [OTHER]: '1' }, 20_000), [LATCH]: text('0', expect.any(Number) as number) },
      messages: [],
    })
    expect(await fixture.raw.command('PTTL', LATCH)).toEqual(remainderOf(16_000, unlockedAtMs))
    const last = await fixture.act(() => peer.unlock('77aa'))
    expect(last).toMatchObject({ reply: 1, messages: [unlocked] })
    expect(Object.keys(last.keys)).toEqual([LATCH])
    const nothing = await fixture.act(() => peer.unlock('88bb'))
    expect(nothing).toMatchObject({ reply: undefined, messages: [] })
  })

  test('answers a resent unlock with the first result and does not unlock again', async () => {
    await peer.tryAcquire()
    expect(await peer.unlock('3f0c', { keepLatch: true })).toBe(1)
    await peer.tryAcquire()
    expect(await peer.unlock('3f0c', { keepLatch: true })).toBe(1)
    expect(await peer.holdCount()).toBe(1)
  })
})

describe('a lock held by Holdfast, as Redisson sees it', () => {
  test('shows the hold count through acquire, re-entry, leave and release', async () => {
    const step1 = await fixture.run(scripts.lockAcquire, locks.acquire({ leaseMs: 20_000 }))
    expect(step1.keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 20_000) })
    const step2 = await fixture.run(scripts.lockAcquire, locks.acquire({ count: 2, leaseMs: 20_000 }))
    expect(step2.keys).toEqual({ [lock]: hash({ [OWNER]: '2' }, 20_000) })
    expect([await peer.isLocked(), await peer.isHeld(), await peer.holdCount(OWNER)]).toEqual([
      true,
      false,
      2,
    ])
    const step3 = await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    expect(step3).toMatchObject({ keys: { [lock]: hash({ [OWNER]: '1' }, 20_000) }, messages: [] })
    const step4 = await fixture.run(scripts.lockRelease, locks.release())
    expect(step4).toMatchObject({ keys: {}, messages: [unlocked] })
    expect(await peer.isLocked()).toBe(false)
  })

  test("reports its TTL to Redisson's tryAcquire(), and is unaffected by Redisson's unlock and renewal", async () => {
    await acquire({ leaseMs: 20_000 })
    const ttl = await peer.tryAcquire(60_000)
    expect(ttl).toSatisfy((ms: number) => ms > 0 && ms <= 20_000)
    const renewed = await fixture.act(() => peer.renew(60_000))
    expect(renewed).toMatchObject({ reply: false, keys: { [lock]: hash({ [OWNER]: '1' }, 20_000) } })
    const unlock = await fixture.act(() => peer.unlock('3f0c'))
    expect(unlock).toMatchObject({
      reply: undefined,
      keys: { [lock]: hash({ [OWNER]: '1' }, 20_000) },
      messages: [],
    })
  })

  test('publishes exactly one 0 on the final or forced release, and nothing otherwise', async () => {
    const subscription = await fixture.raw.subscribe(peer.channel)
    await acquire()
    await acquire({ count: 2 })
    await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })
    await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(await subscription.take()).toEqual([])
    await fixture.run(scripts.lockRelease, locks.release())
    expect(await subscription.take()).toEqual([{ channel: LOCK_CHANNEL, payload: '0' }])
    await fixture.run(scripts.lockRelease, locks.release())
    expect(await subscription.take()).toEqual([])
    await acquire()
    await fixture.run(scripts.lockForce, locks.force([OWNER]))
    expect(await subscription.take()).toEqual([{ channel: LOCK_CHANNEL, payload: '0' }])
  })

  test("leaves a tombstone that does not interfere with Redisson's unlock", async () => {
    await fixture.run(scripts.lockRelease, locks.release({ tombstoneMs: 60_000 }))
    expect(await peer.tryAcquire(20_000)).toBeUndefined()
    expect(await peer.unlock('3f0c')).toBe(1)
    expect((await fixture.act(() => peer.isLocked())).keys).toEqual({ [TOMBSTONE_KEY]: tombstoneEntry })
  })
})

describe("a lock shared with Redisson, as Holdfast's scripts see it", () => {
  test('alternates between the two clients, each excluding the other', async () => {
    for (let turn = 0; turn < 3; turn += 1) {
      expect(await peer.tryAcquire(20_000)).toBeUndefined()
      expect(await acquire()).toMatchObject({ outcome: 'busy', holder: OTHER })
      expect(await peer.unlock(`${turn}`)).toBe(1)
      expect(await acquire()).toEqual({ outcome: 'granted' })
      expect(await peer.tryAcquire()).toBeGreaterThan(0)
      const { reply } = await fixture.run(scripts.lockRelease, locks.release())
      expect(reply).toEqual({ outcome: 'released' })
    }
  })

  test("can be acquired after Redisson's hold expires, although no release message is published", async () => {
    await peer.tryAcquire()
    expect(await acquire()).toMatchObject({ outcome: 'busy', holder: OTHER })
    await fixture.raw.command('PEXPIRE', lock, 50)
    await eventually(async () => (await acquire()).outcome === 'granted', 'the hold of the peer runs out')
    const { keys, messages } = await fixture.run(scripts.lockInspect, { lock })
    expect(keys[lock]).toMatchObject({ type: 'hash', value: { [OWNER]: '1' } })
    expect(messages).toEqual([])
  })

  test('stays busy until Redisson unlocks if the hold has no TTL', async () => {
    await peer.tryAcquire()
    await fixture.raw.command('PERSIST', lock)
    expect(await acquire()).toEqual({ outcome: 'busy', ttlMs: -1, holder: OTHER })
    const { reply, messages } = await fixture.act(() => peer.unlock('3f0c'))
    expect({ reply, messages }).toEqual({ reply: 1, messages: [unlocked] })
    expect(await acquire()).toEqual({ outcome: 'granted' })
  })

  test('is granted even if the key that Redisson uses to deduplicate unlocks still exists', async () => {
    await peer.tryAcquire()
    await peer.unlock('3f0c', { keepLatch: true })
    expect(await acquire()).toEqual({ outcome: 'granted' })
  })

  test("shows Redisson's hold count, which `leave`, `release` and `renew` do not change", async () => {
    await peer.tryAcquire(20_000)
    await peer.tryAcquire(20_000)
    const seen = await fixture.run(scripts.lockInspect, { lock })
    expect(seen.reply).toMatchObject({ outcome: 'held', holders: [OTHER, '2'] })
    const untouched = { [lock]: hash({ [OTHER]: '2' }, 20_000) }
    expect((await fixture.run(scripts.lockLeave, { lock, owner: OWNER, count: 1 })).keys).toEqual(untouched)
    expect((await fixture.run(scripts.lockRelease, locks.release())).keys).toEqual(untouched)
    const renewed = await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 60_000, owners: [OWNER] })
    expect(renewed.keys).toEqual(untouched)
  })

  test("fails to renew after Redisson's forceUnlock(), and a release leaves the new holder alone", async () => {
    await acquire()
    const forced = await fixture.act(() => peer.forceUnlock())
    expect(forced).toEqual({ reply: true, keys: {}, messages: [unlocked] })
    const args = { locks: [lock], ttlMs: 30_000, owners: [OWNER] }
    expect((await fixture.run(scripts.lockRenew, args)).reply).toEqual({ results: [0] })
    await peer.tryAcquire(20_000)
    expect((await fixture.run(scripts.lockRenew, args)).reply).toEqual({ results: [-1] })
    const released = await fixture.run(scripts.lockRelease, locks.release())
    expect(released).toEqual({
      reply: { outcome: 'taken' },
      keys: { [lock]: hash({ [OTHER]: '1' }, 20_000) },
      messages: [],
    })
  })

  test("is not freed by Redisson's unlock after Holdfast has force-released and acquired the lock", async () => {
    await peer.tryAcquire()
    const { reply, messages } = await fixture.run(scripts.lockForce, locks.force([OTHER]))
    expect({ reply, messages }).toEqual({ reply: { outcome: 'freed' }, messages: [unlocked] })
    await acquire({ leaseMs: 20_000 })
    const unlock = await fixture.act(() => peer.unlock('3f0c'))
    expect(unlock).toEqual({
      reply: undefined,
      keys: { [lock]: hash({ [OWNER]: '1' }, 20_000) },
      messages: [],
    })
  })

  test('gets its TTL back at the next renewal after another client shortened the TTL', async () => {
    await acquire({ leaseMs: 60_000 })
    await fixture.raw.command('PEXPIRE', lock, 5_000)
    const { keys } = await fixture.run(scripts.lockRenew, { locks: [lock], ttlMs: 30_000, owners: [OWNER] })
    expect(keys).toEqual({ [lock]: hash({ [OWNER]: '1' }, 30_000) })
  })
})
