/** The Redis layout of exclusive locks without a queue, and how they work with a simulated Redisson client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { CountingLock, Holdfast, Lease } from '../../../src/index.ts'
import { PeerFencedLock, PeerLock, PeerNonReentrantLock, PeerSpinLock } from '../imitation/lock.ts'
import { hash, text, type KeySnapshot } from '../imitation/snapshot.ts'
import { prefixed } from '../imitation/wire.ts'
import { untilQueueSleeps } from '../../contract/events.ts'
import { eventually } from '../../support/eventually.ts'
import type { Raw } from '../../support/raw.ts'
import { A, B, openHoldfast, setUpLayoutFixture, collectEvents } from './fixture.ts'
import { REAL_TIME_LEASE_MS } from '../../faults/support/helpers.ts'

const fixture = setUpLayoutFixture()
const act = <R>(action: () => Promise<R>) => fixture.recorder.act(action)
/** Long enough that no lease expires and no poll runs during a test. */
const LONG_MS = 600_000

interface Kind {
  readonly title: string
  readonly Peer: new (raw: Raw, name: string, owner: string) => PeerLock
  readonly create: (holdfast: Holdfast, name: string) => CountingLock
  readonly reentrant: boolean
  readonly publishes: boolean
  /** The keys that exist besides the lock's own after `grants` grants. */
  readonly extraKeys: (name: string, grants: number) => Readonly<Record<string, KeySnapshot>>
}

const KINDS: readonly Kind[] = [
  {
    title: 'lock',
    Peer: PeerLock,
    create: (holdfast, name) => holdfast.lock(name),
    reentrant: true,
    publishes: true,
    extraKeys: () => ({}),
  },
  {
    title: 'non-reentrant lock',
    Peer: PeerNonReentrantLock,
    create: (holdfast, name) => holdfast.lock(name, { reentrant: false }),
    reentrant: false,
    publishes: true,
    extraKeys: () => ({}),
  },
  {
    title: 'spin lock',
    Peer: PeerSpinLock,
    create: (holdfast, name) => holdfast.spinLock(name),
    reentrant: true,
    publishes: false,
    extraKeys: () => ({}),
  },
  {
    title: 'fenced lock',
    Peer: PeerFencedLock,
    create: (holdfast, name) => holdfast.fencedLock(name),
    reentrant: true,
    publishes: true,
    extraKeys: (name, grants) => ({ [prefixed('redisson_lock_token', name)]: text(grants, 'none') }),
  },
]

/** Redisson's tokens only count. */
const COUNTING = { fencingTokens: 'counter' } as const

const NAMES = [
  'n',
  '{a}b',
  'a{b}c{d}',
  'with:colons',
  'with spaces',
  'näme ☃',
  'a.*[b]?(c)|$^',
  'my{lock',
  '{}x',
]

describe.each(KINDS)('$title shared with Redisson', (kind) => {
  const { title, Peer, create, reentrant, publishes, extraKeys } = kind
  const published = (name: string) =>
    publishes ? [{ channel: prefixed('redisson_lock__channel', name), payload: '0' }] : []

  // The non-reentrant lock derives its keys in the same way as the plain lock.
  test.each(reentrant ? NAMES : ['n'])(
    'uses the same keys and channel as Redisson for the name %s',
    async (name) => {
      const lock = create(await openHoldfast(fixture, COUNTING), name)
      const taken = await act(() => lock.acquire({ leaseTime: 20_000 }))
      const { owner } = taken.reply
      expect(taken).toMatchObject({
        keys: { [name]: hash({ [owner]: 1 }, 20_000), ...extraKeys(name, 1) },
        messages: [],
      })
      expect(Object.keys(taken.keys)).toHaveLength(1 + Object.keys(extraKeys(name, 1)).length)
      const freed = await act(() => taken.reply.release())
      expect(freed).toEqual({ reply: 'released', keys: extraKeys(name, 1), messages: published(name) })
      const peer = new Peer(fixture.raw, name, A)
      const theirs = await act(() => peer.tryAcquire(20_000))
      expect(theirs.keys).toEqual({ [name]: hash({ [A]: 1 }, 20_000), ...extraKeys(name, 2) })
      expect(await act(() => peer.unlock('1'))).toEqual({
        reply: 1,
        keys: extraKeys(name, 2),
        messages: published(name),
      })
    },
  )

  test('formats the owner ID as a UUID, a colon and a number', async () => {
    const { owner } = await create(await openHoldfast(fixture, COUNTING), 'n').acquire({ leaseTime: LONG_MS })
    expect(owner).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}:[1-9][0-9]*$/)
  })

  if (reentrant)
    test('counts a re-entry, keeps the longer TTL, and publishes nothing before the final release', async () => {
      const lock = create(await openHoldfast(fixture, COUNTING), 'n')
      const outer = await lock.acquire({ leaseTime: 20_000 })
      const { owner } = outer
      const nested = await act(() => lock.acquire({ within: outer, leaseTime: 40_000 }))
      expect(nested.keys).toEqual({ n: hash({ [owner]: 2 }, 40_000), ...extraKeys('n', 2) })
      const partial = await act(() => nested.reply.release())
      expect(partial).toMatchObject({ reply: 'still-held', messages: [] })
      expect(partial.keys).toEqual({ n: hash({ [owner]: 1 }, 40_000), ...extraKeys('n', 2) })
      expect(await act(() => outer.release())).toEqual({
        reply: 'released',
        keys: extraKeys('n', 2),
        messages: published('n'),
      })
    })

  test('cannot be acquired or unlocked by a Redisson client while Holdfast holds it, and reports its remaining TTL to that client', async () => {
    const lease = await create(await openHoldfast(fixture, COUNTING), 'n').acquire({ leaseTime: 20_000 })
    const before = (await act(() => Promise.resolve())).keys
    const peer = new Peer(fixture.raw, 'n', A)
    expect(await peer.tryAcquire(60_000)).toSatisfy((ms: number) => ms > 0 && ms <= 20_000)
    const refused = await act(() => peer.unlock('1'))
    expect(refused).toEqual({ reply: undefined, keys: before, messages: [] })
    expect([await peer.isLocked(), await peer.isHeld(), await peer.holdCount(lease.owner)]).toEqual([
      true,
      false,
      1,
    ])
  })

  test('is granted when the lease of a crashed Redisson holder expires', async () => {
    await new Peer(fixture.raw, 'n', A).tryAcquire(500)
    const lease = await create(await openHoldfast(fixture, COUNTING), 'n').acquire({ pollInterval: LONG_MS })
    expect(lease.held).toBe(true)
  })

  test('stays busy until the key is deleted if a Redisson hold has no TTL', async () => {
    const lock = create(await openHoldfast(fixture, COUNTING), 'n')
    await new Peer(fixture.raw, 'n', A).tryAcquire()
    await fixture.raw.command('PERSIST', 'n')
    expect(await lock.tryAcquire()).toBeNull()
    expect(await lock.tryAcquire({ waitTime: 100 })).toBeNull()
    expect(await lock.remainingTime()).toBe(Infinity)
    const waiting = lock.acquire({ pollInterval: 50 })
    await fixture.raw.command('DEL', 'n')
    expect((await waiting).held).toBe(true)
  })

  test("reports the lease as stolen after Redisson's forceUnlock(), and leaves the next holder alone", async () => {
    const lease = await create(
      await openHoldfast(fixture, { lockWatchdogTimeout: REAL_TIME_LEASE_MS }),
      'n',
    ).acquire()
    const [peer, next] = [new Peer(fixture.raw, 'n', A), new Peer(fixture.raw, 'n', B)]
    const forced = await act(() => peer.forceUnlock())
    expect(forced).toMatchObject({ reply: true, messages: published('n') })
    const { keys } = await act(() => next.tryAcquire(LONG_MS))
    await eventually(() => lease.signal.aborted, 'the lease signal has aborted')
    expect(lease.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
    expect(await act(() => lease.release())).toEqual({ reply: 'stolen', keys, messages: [] })
  })

  test(`never lets Holdfast and Redisson clients hold the ${title} at the same time`, async () => {
    const locks = [
      create(await openHoldfast(fixture, COUNTING), 'n'),
      create(await openHoldfast(fixture, COUNTING), 'n'),
    ]
    let [inside, maxInside] = [0, 0]
    const visit = async () => {
      inside += 1
      maxInside = Math.max(maxInside, inside)
      await sleep(Math.random() * 3)
      inside -= 1
    }
    const callers = [...locks, ...locks].map(async (lock) => {
      for (let turn = 0; turn < 8; turn++) await lock.using(visit)
    })
    const peers = [0, 1].map(async (i) => {
      const peer = new Peer(fixture.raw, 'n', `${A}${i}`)
      for (let turn = 0; turn < 8; turn++) {
        while ((await peer.tryAcquire(LONG_MS)) !== undefined) await sleep(3)
        await visit()
        expect(await peer.unlock(`${i}-${turn}`)).toBe(1)
      }
    })
    await Promise.all([...callers, ...peers])
    expect([maxInside, inside]).toEqual([1, 0])
    expect(await fixture.raw.command('EXISTS', 'n')).toBe(0)
  })

  if (publishes) testReleaseMessages(kind)
})

// All these kinds share the handling of messages.
test.each(['1', '7', '-3', '', 'no number', '\u0000\u00ff'])(
  'a waiter still gets the lock after receiving the unexpected message %j',
  async (payload) => {
    const lock = (await openHoldfast(fixture, COUNTING)).lock('n')
    const peer = new PeerLock(fixture.raw, 'n', A)
    await peer.tryAcquire(LONG_MS)
    const waiting = lock.acquire({ pollInterval: LONG_MS })
    await untilSubscribed(1)
    await fixture.raw.command('PUBLISH', peer.channel, payload)
    await peer.unlock('1')
    expect((await waiting).held).toBe(true)
  },
)

function testReleaseMessages({ Peer, create }: Kind): void {
  test("Redisson's unlock wakes one Holdfast waiter long before the lease would expire", async () => {
    const lock = create(await openHoldfast(fixture, COUNTING), 'n')
    const peer = new Peer(fixture.raw, 'n', A)
    await peer.tryAcquire(LONG_MS)
    const leases: Lease[] = []
    const waiting = [1, 2, 3].map(async () => {
      leases.push(await lock.acquire({ leaseTime: LONG_MS, pollInterval: LONG_MS }))
    })
    await untilSubscribed(1)
    await peer.unlock('1')
    await eventually(() => leases.length > 0, 'one waiter has acquired the lock')
    expect(leases).toHaveLength(1)
    for (let i = 0; i < 3; i++) {
      await eventually(() => leases.length === i + 1, 'the next waiter has acquired the lock')
      await leases[i]?.release()
    }
    await Promise.all(waiting)
  })

  test('a lock publishes one message on release, and none on acquire or on a repeated release', async () => {
    const lock = create(await openHoldfast(fixture, COUNTING), 'n')
    const subscription = await fixture.raw.subscribe(prefixed('redisson_lock__channel', 'n'))
    const lease = await lock.acquire()
    expect(await subscription.take()).toEqual([])
    await lease.release()
    expect(await subscription.take()).toHaveLength(1)
    await lease.release()
    expect(await subscription.take()).toEqual([])
    subscription.close()
  })

  test('a waiter gets the lock at its next poll if the release message is lost', async () => {
    const lock = create(await openHoldfast(fixture, COUNTING), 'n')
    const wakeups = collectEvents('holdfast:wakeup', 'n')
    await new Peer(fixture.raw, 'n', A).tryAcquire(LONG_MS)
    const waiting = lock.acquire({ pollInterval: 100 })
    const causes = () => wakeups.map(({ cause }) => cause)
    // The attempts that follow the subscriptions must not be the ones that find the lock free.
    await untilQueueSleeps({ until: eventually }, 'n')
    await eventually(() => causes().at(-1) === 'poll', 'the waiter is polling')
    await fixture.raw.command('DEL', 'n')
    await waiting
    expect(causes().at(-1)).toBe('poll')
  })
}

/** Waits until at least `count` connections have subscribed to the lock's channel. */
function untilSubscribed(count: number): Promise<void> {
  return eventually(async () => {
    const reply = await fixture.raw.command('PUBSUB', 'NUMSUB', prefixed('redisson_lock__channel', 'n'))
    return Array.isArray(reply) && Number(reply[1]) >= count
  }, 'the waiter has subscribed')
}
