/** The hash, queue, deadlines and messages that each fair lock script leaves. The tests control the client clock. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { PeerFairLock } from '../../../compat/imitation/fair-lock.ts'
import { evaluate, hash, ScriptFixture, text, type Entry, type Step } from './fixture.ts'
import { A, B, C, channel, CLIENT, D, deadlines, E, lock, queue, START } from './fair-names.ts'
import { remainderOf } from '../../../support/ttl.ts'

let fixture: ScriptFixture
let startedAtMs: number

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(async () => {
  await fixture.clear()
  startedAtMs = Date.now()
})

/** fair-dead-waiters.test.ts checks the value. */
const QUEUE_TTL = expect.any(Number) as number
const keys = { lock, queue, deadlines }
const scratchKey = 'redisson_unlock_latch:{orders:42}:spare'
const tombstoneOf = (owner: string) => `redisson_unlock_latch:{orders:42}:${owner}`
const toHead = (owner: string) => ({ channel: `${channel}:${owner}`, payload: '0' })
const toAll = { channel, payload: '0' }
const publishArgs = { channel, publish: 'PUBLISH' }
/** The expected queue and deadline keys for these waiters, in order. */
const queueKeys = (scores: Readonly<Record<string, number>>): Record<string, Entry> => {
  const strings = Object.fromEntries(Object.entries(scores).map(([owner, ms]) => [owner, String(ms)]))
  return {
    [queue]: { type: 'list', value: Object.keys(scores), ttl: QUEUE_TTL },
    [deadlines]: { type: 'zset', value: strings, ttl: QUEUE_TTL },
  }
}

type Acquire = Partial<scripts.FairAcquireArgs>
type Abandon = Partial<scripts.FairAbandonArgs>
type Release = Partial<scripts.FairReleaseArgs>

function acquireArgs(owner: string, args: Acquire = {}): scripts.FairAcquireArgs {
  const defaults = {
    leaseMs: 30_000,
    waitMs: 300_000,
    nowMs: START,
    join: 1,
    wasQueued: 0,
    entryAgeMs: 0,
    pollMs: 10_000,
  }
  return {
    ...keys,
    ...publishArgs,
    scratch: scratchKey,
    tombstone: tombstoneOf(owner),
    owner,
    ...defaults,
    ...args,
  }
}

const acquire = (owner: string, args?: Acquire): Promise<Step<scripts.FairAcquireReply>> =>
  fixture.run(scripts.fairAcquire, acquireArgs(owner, args))
const once = (owner: string, args?: Acquire) => acquire(owner, { join: 0, ...args })

function abandonArgs(owner: string, args: Abandon = {}): scripts.FairAbandonArgs {
  const defaults = { waitMs: 300_000, tombstoneMs: 60_000, nowMs: START, pollMs: 10_000 }
  return {
    ...keys,
    ...publishArgs,
    scratch: scratchKey,
    tombstone: tombstoneOf(owner),
    owner,
    ...defaults,
    ...args,
  }
}

const abandon = (owner: string, args?: Abandon): Promise<Step<scripts.FairAbandonReply>> =>
  fixture.run(scripts.fairAbandon, abandonArgs(owner, args))

function releaseArgs(owner: string, args: Release = {}): scripts.FairReleaseArgs {
  const defaults = { keepMs: 0, ttlRange: '', tombstoneMs: 0, nowMs: START }
  return { ...keys, ...publishArgs, tombstone: tombstoneOf(owner), owner, ...defaults, ...args }
}

const release = (owner: string, args?: Release): Promise<Step<scripts.FairReleaseReply>> =>
  fixture.run(scripts.fairRelease, releaseArgs(owner, args))
const force = (owners: readonly string[], nowMs = START): Promise<Step<scripts.FairForceReply>> =>
  fixture.run(scripts.fairForce, { ...keys, ...publishArgs, nowMs, owners })

/**
 * Reads a waiter's deadline. It is earlier than the nominal one by the real time that the holder's TTL had
 * already run.
 */
async function deadlineOf(owner: string): Promise<number> {
  return Number(await fixture.raw.command('ZSCORE', deadlines, owner))
}

/** The holder's TTL is read by the script itself, so it is shorter than the lease by the time that has passed. */
const about = (ms: number): unknown => remainderOf(ms, startedAtMs)

/** Removes the holder's TTL, so that elapsed real time does not affect the deadlines. */
const freeze = () => fixture.raw.command('PERSIST', lock)

describe("fair lock deadlines follow Redisson's rules", () => {
  test("each new waiter's deadline is the previous waiter's deadline plus the new waiter's wait time", async () => {
    expect((await acquire(A)).keys).toEqual({ [lock]: hash({ [A]: '1' }, 30_000) })
    const second = await acquire(B, { nowMs: START + 10 })
    expect(second.reply).toEqual({
      outcome: 'queued',
      untilMs: about(30_000),
      ttlMs: about(30_000),
      holder: A,
      head: B,
      headMs: 0,
    })
    expect(second.messages).toEqual([])
    // The real time that elapsed on the TTL is missing from the first deadline and from all later ones.
    const lost = 1_330_010 - (await deadlineOf(B))
    expect(30_000 - lost).toEqual(about(30_000))
    const third = await acquire(C, { nowMs: START + 20 })
    expect(third.reply).toMatchObject({ outcome: 'queued', untilMs: 329_990 - lost, head: B })
    expect(third.keys).toMatchObject(queueKeys({ [B]: 1_330_010 - lost, [C]: 1_630_010 - lost }))
    const again = await acquire(B, { nowMs: START + 30 })
    expect(again.reply).toMatchObject({ outcome: 'queued', untilMs: about(30_000) })
    expect(again.keys).toMatchObject(queueKeys({ [B]: 1_330_010 - lost, [C]: 1_630_010 - lost }))
    expect((await once(B, { nowMs: START + 30 })).reply).toEqual({
      outcome: 'busy',
      ttlMs: about(30_000),
      holder: A,
    })
    await fixture.raw.command('DEL', lock)
    const early = await acquire(C, { nowMs: START + 40 })
    expect(early.reply).toEqual({
      outcome: 'queued',
      untilMs: 0,
      ttlMs: -2,
      holder: '',
      head: B,
      headMs: 329_970 - lost,
    })
    // Use a shorter lease than before, so that elapsed real time cannot make the script postpone the deadlines.
    const granted = await acquire(B, { nowMs: START + 50, leaseMs: 25_000 })
    expect(granted).toEqual({
      reply: { outcome: 'granted' },
      keys: { [lock]: hash({ [B]: '1' }, 25_000), ...queueKeys({ [C]: 1_330_010 - lost }) },
      messages: [],
    })
  })

  test("a lock without a TTL counts as having -1 ms left when a waiter's deadline is computed", async () => {
    await acquire(A)
    await freeze()
    expect((await acquire(B)).reply).toMatchObject({ untilMs: -1, ttlMs: -1 })
    expect(await deadlineOf(B)).toBe(1_299_999)
  })

  test("when a waiter gives up, the deadlines of later waiters move earlier by that waiter's wait time", async () => {
    const short = { waitMs: 5_000 }
    await acquire(A)
    const until: number[] = []
    for (const owner of [B, C, D, E]) {
      const { reply } = await acquire(owner, short)
      until.push(reply.outcome === 'queued' ? reply.untilMs : NaN)
    }
    expect(until).toEqual([30_000, 35_000, 40_000, 45_000].map(about))
    const before = await Promise.all([B, D, E].map(deadlineOf))
    await abandon(C, short)
    const after = await Promise.all([B, D, E].map(deadlineOf))
    expect(after.map((ms, i) => (before[i] ?? NaN) - ms)).toEqual([0, 5_000, 5_000])
    for (const owner of [B, D, E])
      expect((await acquire(owner, short)).reply).toMatchObject({ untilMs: about(30_000) })
    await release(A)
    expect((await acquire(B, short)).reply).toEqual({ outcome: 'granted' })
  })

  test.each([
    ['first', B, [-300_000, -300_000]],
    ['middle', C, [0, -300_000]],
    ['last', D, [0, 0]],
  ] as const)(
    'when the %s waiter gives up, only the deadlines of later waiters move',
    async (_, gone, moved) => {
      await acquire(A)
      for (const owner of [B, C, D]) await acquire(owner)
      const rest = [B, C, D].filter((owner) => owner !== gone)
      const before = await Promise.all(rest.map(deadlineOf))
      const { reply, keys: left } = await abandon(gone)
      expect(reply).toEqual({ outcome: 'left' })
      expect(left[queue]?.value).toEqual(rest)
      expect(left[tombstoneOf(gone)]).toEqual(text('1', 60_000))
      const after = await Promise.all(rest.map(deadlineOf))
      expect(after.map((ms, i) => ms - (before[i] ?? NaN))).toEqual(moved)
    },
  )

  test('a grant adjusts the deadlines of all remaining waiters, even if there are 10,000 waiters', async () => {
    const waiters = Array.from({ length: 10_001 }, (_, i) => `${CLIENT}:${i}`)
    for (let i = 0; i < waiters.length; i += 1_000) {
      const some = waiters.slice(i, i + 1_000)
      await fixture.raw.command('RPUSH', queue, ...some)
      await fixture.raw.command(
        'ZADD',
        deadlines,
        ...some.flatMap((owner, j) => [START * (i + j + 2), owner]),
      )
    }
    const [head = '', ...behind] = waiters
    expect(await evaluate(fixture.raw, scripts.fairAcquire, acquireArgs(head))).toBe(1)
    expect(await fixture.raw.command('LRANGE', queue, 0, -1)).toEqual(behind)
    const scores = await fixture.raw.command('ZRANGE', deadlines, 0, -1, 'WITHSCORES')
    expect(scores).toEqual(behind.flatMap((owner, i) => [owner, String(START * (i + 3) - 300_000)]))
    expect(await fixture.raw.command('EXISTS', scratchKey)).toBe(0)
  })

  test('the same acquire and abandon steps leave the same keys as the simulated Redisson client, but with a TTL on the queue', async () => {
    const peers = [A, B, C].map((owner) => new PeerFairLock(fixture.raw, lock, { owner }))
    await peers[0]?.tryWaiting({ now: START })
    await freeze()
    await peers[1]?.tryWaiting({ now: START + 10 })
    await peers[2]?.tryWaiting({ now: START + 20 })
    await peers[1]?.acquireFailed()
    const theirs = await fixture.act(() => Promise.resolve())
    await fixture.clear()
    await acquire(A)
    await freeze()
    await acquire(B, { nowMs: START + 10 })
    await acquire(C, { nowMs: START + 20 })
    await abandon(B)
    await fixture.raw.command('DEL', tombstoneOf(B))
    const ours = await fixture.act(() => Promise.resolve())
    const withTtl = (key: string) => ({ [key]: { ...theirs.keys[key], ttl: QUEUE_TTL } })
    expect(ours.keys).toEqual({ ...theirs.keys, ...withTtl(queue), ...withTtl(deadlines) })
  })
})

describe('the fair/acquire script', () => {
  test('grants a free lock by writing the owner to a hash, without a queue or a message', async () => {
    expect(await acquire(A, { leaseMs: 20_000 })).toEqual({
      reply: { outcome: 'granted' },
      keys: { [lock]: hash({ [A]: '1' }, 20_000) },
      messages: [],
    })
  })

  test('grants a duplicate request from the holder without queueing the holder, and only ever extends the TTL', async () => {
    await acquire(A, { leaseMs: 20_000 })
    await acquire(A, { leaseMs: 10_000 })
    expect(await acquire(A, { leaseMs: 40_000 })).toEqual({
      reply: { outcome: 'granted' },
      keys: { [lock]: hash({ [A]: '1' }, 40_000) },
      messages: [],
    })
  })

  test('refuses a non-waiting caller while another caller is queued, and does not queue the refused caller', async () => {
    await acquire(A)
    await acquire(B)
    await release(A)
    const { reply, keys: left } = await once(C)
    expect(reply).toEqual({ outcome: 'busy', ttlMs: -2, holder: '' })
    expect(left[queue]?.value).toEqual([B])
    expect((await once(B)).reply).toEqual({ outcome: 'granted' })
  })

  test('refuses an owner that has a tombstone, and does not queue that owner', async () => {
    await acquire(A)
    await acquire(B)
    await abandon(B)
    const { reply, keys: left } = await acquire(B)
    expect(reply).toEqual({ outcome: 'dead' })
    expect(left[queue]).toBeUndefined()
    await release(A)
    expect((await acquire(B)).reply).toEqual({ outcome: 'dead' })
  })

  test('returns `wrongType` for a hash of unrelated data and does not queue the caller', async () => {
    await fixture.raw.command('HSET', lock, 'item:42', '3')
    const { reply, keys: left } = await acquire(A)
    expect(reply).toEqual({ outcome: 'wrongType' })
    expect(Object.keys(left)).toEqual([lock])
  })

  test.each([lock, queue])('fails with WRONGTYPE and changes nothing if %s has another type', async (key) => {
    if (key === queue) await acquire(A)
    await fixture.raw.command('SET', key, 'theirs')
    const step = await fixture.act(() =>
      expect(evaluate(fixture.raw, scripts.fairAcquire, acquireArgs(B))).rejects.toThrow(/WRONGTYPE/),
    )
    expect(step.keys[key]?.value).toBe('theirs')
    expect(step.keys[deadlines]).toBeUndefined()
  })

  test('postpones all deadlines when the first waiter polls a lock that is still held', async () => {
    await acquire(A)
    await acquire(B)
    await acquire(C)
    const before = await Promise.all([B, C].map(deadlineOf))
    // A poll by the second waiter postpones nothing: its deadline derives from the first waiter's.
    await acquire(C, { nowMs: START + 60_000 })
    expect(await Promise.all([B, C].map(deadlineOf))).toEqual(before)
    await acquire(B, { nowMs: START + 60_000 })
    const [b = NaN, c = NaN] = await Promise.all([B, C].map(deadlineOf))
    expect(b).toEqual(about(1_390_000))
    expect(c - b).toBe(300_000)
    await acquire(B, { nowMs: START + 60_000 })
    expect(await deadlineOf(B)).toBe(b)
  })

  test('never evicts a live waiter from a queue that stays non-empty over many hand-offs', async () => {
    const owners = Array.from({ length: 60 }, (_, i) => `${CLIENT}:${i}`)
    for (const owner of owners.slice(0, 3)) await acquire(owner)
    for (const [i, owner] of owners.slice(0, -3).entries()) {
      const nowMs = START + (i + 1) * 10_000
      const step = await release(owner, { nowMs })
      const [next = '', second] = owners.slice(i + 1)
      expect(step.keys[queue]?.value).toEqual([next, second])
      expect((await acquire(next, { nowMs })).reply).toEqual({ outcome: 'granted' })
      await acquire(owners[i + 3] ?? '', { nowMs })
    }
  })

  test('never evicts a live waiter when Holdfast and Redisson waiters share the queue', async () => {
    const owners = Array.from({ length: 80 }, (_, i) => `${CLIENT}:${i}`)
    const javaOf = (i: number) =>
      i % 2 === 0 ? undefined : new PeerFairLock(fixture.raw, lock, { owner: owners[i] ?? '' })
    const attempt = async (i: number, nowMs: number) =>
      javaOf(i)?.tryWaiting({ now: nowMs }) ?? (await acquire(owners[i] ?? '', { nowMs })).reply
    for (const i of [0, 1, 2]) await attempt(i, START)
    for (const [i, owner] of owners.slice(0, -3).entries()) {
      const nowMs = START + (i + 1) * 10_000
      await (javaOf(i)?.unlock(String(i), { now: nowMs }) ?? release(owner, { nowMs }))
      expect(await fixture.raw.command('LRANGE', queue, 0, -1)).toEqual(owners.slice(i + 1, i + 3))
      await attempt(i + 1, nowMs)
      expect(await fixture.raw.command('HKEYS', lock)).toEqual([owners[i + 1]])
      await attempt(i + 3, nowMs)
    }
  })

  test('keeps the first waiter queued when that waiter calls after its deadline', async () => {
    await acquire(A)
    await acquire(B)
    await acquire(C)
    const { keys: left } = await acquire(B, { nowMs: START + 400_000 })
    expect(left[queue]?.value).toEqual([B, C])
  })

  test('evicts waiters from the front of the queue once their deadlines have passed', async () => {
    await acquire(A, { leaseMs: 90_000 })
    await acquire(B, { waitMs: 1_000 })
    await acquire(C, { waitMs: 1_000 })
    await acquire(D)
    await fixture.raw.command('ZADD', deadlines, START + 1_000, B, START + 2_000, C)
    expect((await acquire(E, { nowMs: START + 999 })).keys[queue]?.value).toEqual([B, C, D, E])
    expect((await acquire(E, { nowMs: START + 1_000 })).keys[queue]?.value).toEqual([C, D, E])
    expect((await acquire(E, { nowMs: START + 2_000 })).keys[queue]?.value).toEqual([D, E])
  })

  test("evicts no waiter early when the caller's clock is ahead of the server's", async () => {
    const realMs = Date.now()
    await acquire(A)
    await acquire(B, { nowMs: realMs })
    const ahead = realMs + 10_000_000
    const { reply, keys: left } = await acquire(C, { nowMs: ahead })
    expect(left[queue]?.value).toEqual([B, C])
    expect(reply).toMatchObject({ outcome: 'queued', head: B })
    expect((await once(D, { nowMs: ahead })).keys[queue]?.value).toEqual([B, C])
  })

  describe('when a different waiter reaches the front of the queue', () => {
    test.each([
      { what: 'notifies no waiter if the new holder has a long lease', leaseMs: 30_000, messages: [] },
      { what: 'notifies that waiter if the new lease is short', leaseMs: 10_000, messages: [toHead(C)] },
    ])('$what', async ({ leaseMs, messages }) => {
      await acquire(A, { leaseMs: 10_000 })
      await acquire(B)
      await acquire(C)
      await release(A)
      const nowMs = START + 10_000
      expect(await acquire(B, { leaseMs, nowMs })).toMatchObject({ reply: { outcome: 'granted' }, messages })
    })

    test('notifies that waiter if its deadline would pass before its next poll', async () => {
      await acquire(A, { leaseMs: 10_000 })
      await acquire(B)
      await acquire(C)
      await fixture.raw.command('ZADD', deadlines, (await deadlineOf(B)) - 55_000, C)
      await release(A)
      const step = await acquire(B, { leaseMs: 60_000, nowMs: START + 10_000 })
      expect(step).toMatchObject({ reply: { outcome: 'granted' }, messages: [toHead(C)] })
      expect(await deadlineOf(C)).toBe(START + 15_000)
    })

    test('notifies that waiter if the lock is free and the previous first waiter was evicted', async () => {
      await acquire(A)
      await acquire(B)
      await acquire(C)
      await release(A)
      const { reply, messages } = await acquire(D, { nowMs: START + 340_000 })
      expect(reply).toMatchObject({ outcome: 'queued', head: C })
      expect(messages).toEqual([toHead(C)])
    })
  })
})

describe('fair lock scripts on an inconsistent queue', () => {
  beforeEach(async () => {
    await acquire(A)
    for (const owner of [B, C, D]) await acquire(owner)
  })

  test('evict a first waiter that has no deadline', async () => {
    await fixture.raw.command('ZREM', deadlines, B)
    expect((await acquire(E)).keys[queue]?.value).toEqual([C, D, E])
  })

  test('discard the stored deadlines when the queue key is missing, and queue the caller again', async () => {
    await fixture.raw.command('DEL', queue)
    const { keys: left } = await acquire(C)
    expect(left[queue]?.value).toEqual([C])
    expect(Object.keys(left[deadlines]?.value as object)).toEqual([C])
  })

  test('discard the queue when the key that stores the deadlines is missing', async () => {
    await fixture.raw.command('DEL', deadlines)
    const { keys: left } = await acquire(C)
    expect(left[queue]?.value).toEqual([C])
  })

  test('keep only the first entry of an owner that is queued twice', async () => {
    await fixture.raw.command('RPUSH', queue, B)
    expect((await acquire(E)).keys[queue]?.value).toEqual([B, C, D, E])
    await fixture.raw.command('RPUSH', queue, C)
    expect((await abandon(C)).keys[queue]?.value).toEqual([B, D, E])
  })

  test('delete deadlines that belong to no queued waiter when the scripts grant a free lock', async () => {
    await fixture.raw.command('DEL', queue, lock)
    expect((await acquire(E)).keys).toEqual({ [lock]: hash({ [E]: '1' }, 30_000) })
  })
})

describe('fair lock scripts after the queue was deleted', () => {
  test('grant a free lock to a previously queued caller and notify all waiters', async () => {
    expect(await acquire(A, { wasQueued: 1 })).toMatchObject({
      reply: { outcome: 'granted' },
      messages: [toAll],
    })
  })

  test('notify all waiters only when the first waiter rejoins the queue', async () => {
    await acquire(A)
    expect((await acquire(B, { wasQueued: 1 })).messages).toEqual([toAll])
    expect((await acquire(C, { wasQueued: 1 })).messages).toEqual([])
    expect((await acquire(B, { wasQueued: 1 })).messages).toEqual([])
  })

  test('grant the lock and delete the leftover queue when the only waiter has no deadline', async () => {
    await fixture.raw.command('RPUSH', queue, B)
    await fixture.raw.command('ZADD', deadlines, START - 2_000, A)
    expect(await acquire(A)).toMatchObject({ reply: { outcome: 'granted' } })
    expect(await fixture.raw.command('EXISTS', queue, deadlines)).toBe(0)
  })

  test('notify all waiters if a release finds neither the lock nor a queue', async () => {
    await acquire(A)
    await acquire(B)
    await fixture.raw.command('DEL', lock, queue, deadlines)
    expect(await release(A)).toEqual({ reply: { outcome: 'gone' }, keys: {}, messages: [toAll] })
  })
})

describe('the fair/release script', () => {
  test('deletes the lock and notifies the first waiter, which stays queued', async () => {
    await acquire(A)
    await acquire(B)
    await acquire(C)
    const step = await release(A)
    expect(step).toMatchObject({ reply: { outcome: 'released' }, messages: [toHead(B)] })
    expect(step.keys[queue]?.value).toEqual([B, C])
    expect(step.keys[lock]).toBeUndefined()
  })

  test('notifies the waiters of the non-fair lock when the queue is empty, as `force` and `abandon` do', async () => {
    await acquire(A)
    expect(await release(A)).toEqual({ reply: { outcome: 'released' }, keys: {}, messages: [toAll] })
    await acquire(A)
    expect((await force([A])).messages).toEqual([toAll])
    await acquire(B)
    expect((await abandon(B)).messages).toEqual([toAll])
  })

  test('evicts an expired first waiter and notifies the next one', async () => {
    await acquire(A, { leaseMs: 400_000 })
    await acquire(B, { waitMs: 1_000 })
    await acquire(C)
    await fixture.raw.command('ZADD', deadlines, START + 1, B)
    const step = await release(A, { nowMs: START + 1 })
    expect(step.messages).toEqual([toHead(C)])
    expect(step.keys[queue]?.value).toEqual([C])
  })

  test('returns `gone` for an expired lock and still wakes the first waiter', async () => {
    await acquire(A)
    await acquire(B)
    await fixture.raw.command('DEL', lock)
    expect(await release(A)).toMatchObject({ reply: { outcome: 'gone' }, messages: [toHead(B)] })
  })

  test('returns `taken` and changes nothing if another owner holds the lock', async () => {
    await acquire(A)
    await acquire(B)
    await fixture.raw.command('DEL', lock)
    const before = (await acquire(B)).keys
    expect(await release(A)).toEqual({ reply: { outcome: 'taken' }, keys: before, messages: [] })
  })

  test('keeps the lock under a placeholder owner for the remaining minimum hold and notifies the first waiter', async () => {
    await acquire(A)
    await acquire(B)
    const step = await fixture.run(scripts.fairRelease, releaseArgs(A, { keepMs: 5_000 }), {
      mayShorten: true,
    })
    expect(step).toMatchObject({ reply: { outcome: 'released' }, messages: [toHead(B)] })
    expect(step.keys[lock]).toEqual(hash({ [`${A}:0`]: '1' }, 5_000))
    expect(await release(A, { keepMs: 4_000 })).toMatchObject({
      reply: { outcome: 'released' },
      messages: [],
    })
    expect(await release(A)).toMatchObject({ reply: { outcome: 'released' }, messages: [toHead(B)] })
  })

  test('returns `gone` when run twice, and leaves the requested tombstone', async () => {
    await acquire(A)
    await release(A, { tombstoneMs: 60_000 })
    const again = await release(A, { tombstoneMs: 60_000 })
    expect(again).toEqual({
      reply: { outcome: 'gone' },
      keys: { [tombstoneOf(A)]: text('1', 60_000) },
      messages: [toAll],
    })
  })
})

describe('the fair/force script', () => {
  test('removes only the owners named in the arguments, and notifies the first waiter', async () => {
    await acquire(A)
    await acquire(B)
    expect(await force([C])).toMatchObject({ reply: { outcome: 'none' }, messages: [] })
    const step = await force([A])
    expect(step).toMatchObject({ reply: { outcome: 'freed' }, messages: [toHead(B)] })
    expect(step.keys[lock]).toBeUndefined()
    expect(await force([A])).toMatchObject({ reply: { outcome: 'none' }, messages: [] })
  })
})

describe('the fair/abandon script', () => {
  test('adjusts the deadlines of later waiters only once when the script runs twice (fault 72)', async () => {
    await acquire(A)
    await acquire(B)
    await acquire(C)
    const first = await abandon(B)
    expect(await abandon(B)).toEqual({ ...first, reply: { outcome: 'none' }, messages: [] })
  })

  test('releases the lock and notifies the first waiter if the owner that gives up already holds the lock', async () => {
    await acquire(A)
    await acquire(B)
    const step = await abandon(A)
    expect(step).toMatchObject({ reply: { outcome: 'left' }, messages: [toHead(B)] })
    expect(step.keys[lock]).toBeUndefined()
    expect((await acquire(A)).reply).toEqual({ outcome: 'dead' })
  })

  test('notifies the next waiter when the first waiter leaves the queue of a free lock', async () => {
    await acquire(A)
    await acquire(B)
    await acquire(C)
    await release(A)
    expect((await abandon(C)).messages).toEqual([])
    await acquire(D)
    expect(await abandon(B)).toMatchObject({ reply: { outcome: 'left' }, messages: [toHead(D)] })
  })

  test("notifies the next waiter of a held lock only if the lease ends before that waiter's next poll", async () => {
    await acquire(A, { leaseMs: 30_000 })
    for (const owner of [B, C]) await acquire(owner)
    expect((await abandon(B)).messages).toEqual([])
    await fixture.raw.command('PEXPIRE', lock, 9_000)
    await acquire(D)
    expect((await abandon(C)).messages).toEqual([toHead(D)])
  })

  test('removes the owner from the queue even if the lock key has another type', async () => {
    await acquire(A)
    await acquire(B)
    await fixture.raw.command('SET', lock, 'theirs')
    const step = await abandon(B)
    expect(step.reply).toEqual({ outcome: 'left' })
    expect(step.keys[queue]).toBeUndefined()
    expect(step.keys[lock]?.value).toBe('theirs')
  })

  test('writes no tombstone if `tombstoneMs` is 0', async () => {
    await acquire(A)
    await acquire(B)
    const { reply, keys: left } = await abandon(B, { tombstoneMs: 0 })
    expect(reply).toEqual({ outcome: 'left' })
    expect(Object.keys(left)).toEqual([lock])
  })

  test('writes only a tombstone for an owner that was never queued', async () => {
    expect(await abandon(A)).toEqual({
      reply: { outcome: 'none' },
      keys: { [tombstoneOf(A)]: text('1', 60_000) },
      messages: [],
    })
  })
})

describe('fair lock scripts under adverse conditions', () => {
  const setOutOfMemory = (on: boolean) => fixture.raw.command('CONFIG', 'SET', 'maxmemory', on ? '1' : '0')

  test('`abandon` and `release` succeed when the server is out of memory, while `acquire` fails', async () => {
    await acquire(A)
    for (const owner of [B, C, D]) await acquire(owner)
    await setOutOfMemory(true)
    try {
      expect((await abandon(C)).reply).toEqual({ outcome: 'left' })
      expect(await release(A, { tombstoneMs: 60_000 })).toMatchObject({
        reply: { outcome: 'released' },
        messages: [toHead(B)],
      })
      await expect(evaluate(fixture.raw, scripts.fairAcquire, acquireArgs(E))).rejects.toThrow(/OOM/)
    } finally {
      await setOutOfMemory(false)
    }
    expect((await acquire(B)).reply).toEqual({ outcome: 'granted' })
    expect((await force([B])).messages).toEqual([toHead(D)])
  })

  test('take effect and return `unannounced` if publishing fails', async () => {
    await acquire(A)
    for (const owner of [B, C]) await acquire(owner)
    const badPublish = { publish: 'NOT-A-COMMAND' }
    expect((await release(A, badPublish)).reply).toEqual({ outcome: 'unannounced' })
    expect((await abandon(B, badPublish)).reply).toEqual({ outcome: 'unannounced' })
    expect((await acquire(C, badPublish)).reply).toEqual({ outcome: 'granted' })
    await acquire(D)
    const forced = fixture.run(scripts.fairForce, {
      ...keys,
      ...publishArgs,
      ...badPublish,
      nowMs: START,
      owners: [C],
    })
    expect((await forced).reply).toEqual({ outcome: 'unannounced' })
  })

  test('accept the maximum wait time, 2^53 - 1 ms', async () => {
    const longest = Number.MAX_SAFE_INTEGER
    await acquire(A, { leaseMs: 30_000 })
    const [b, c] = [await acquire(B, { waitMs: longest }), await acquire(C, { waitMs: longest })]
    expect([b.reply.outcome, c.reply.outcome]).toEqual(['queued', 'queued'])
    await release(A)
    expect((await acquire(B, { waitMs: longest })).reply).toEqual({ outcome: 'granted' })
    expect((await acquire(C, { waitMs: longest })).reply).toMatchObject({ outcome: 'queued', head: C })
  })
})
