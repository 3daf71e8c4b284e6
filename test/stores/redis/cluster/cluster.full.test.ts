import { setTimeout as sleep } from 'node:timers/promises'
import { ManualClock, type Holdfast, type HoldfastOptions, type Lease } from 'holdfast'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2 } from '../clients/variants.ts'
import { openInstance as memberOfOne } from '../doctor/fixture.ts'
import { commandCount } from '../replication/fixture.ts'
import { REAL_TIME_LEASE_MS, untilRenewed, untilSettled } from '../../../faults/support/helpers.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { expectServedInOrder, waitlistInKey, queueUp, SLOW_CLOCK } from '../../../support/fleet.ts'
import { CLUSTER_CLIENTS, connectToCluster, type ClusterInstance } from './clients.ts'
import { inMatrixRun } from '../../../support/matrix.ts'

/** The poll interval of waiters. An earlier hand-over must have been triggered by a message. */
const POLL_INTERVAL_MS = 25_000
const SLOW_POLLING = { waitTime: 60_000, pollInterval: POLL_INTERVAL_MS } as const
const NAMES = Object.keys(CLUSTER_CLIENTS)

let cluster: TestCluster
const members: ClusterInstance[] = []

beforeAll(async () => {
  cluster = await startCluster()
}, 60_000)
afterEach(async () => {
  await Promise.all(members.splice(0).map((one) => one[Symbol.asyncDispose]()))
})
afterAll(() => cluster[Symbol.asyncDispose]())

async function start(client: string, options?: HoldfastOptions): Promise<Holdfast> {
  const made = await connectToCluster(client, cluster.port, options)
  members.push(made)
  return made.holdfast
}

/** Resolves once a lock's channel has a subscriber on the node that owns its slot. */
async function untilSubscribed(name: string): Promise<void> {
  const channel = `redisson_lock__channel:{${name}}`
  await eventually(async () => {
    const primary = await cluster.primaryOf(slotOf(name))
    return ((await primary.send('PUBSUB', 'SHARDNUMSUB', channel)) as [string, number])[1] > 0
  }, `a subscription of ${channel}`)
}

/** Releases the lease and returns how many milliseconds the waiter then took to acquire the lock. */
async function handOver(lease: Lease, waiting: Promise<Lease>): Promise<number> {
  const releasedAt = performance.now()
  expect(await lease.release()).toBe('released')
  const next = await waiting
  const ms = performance.now() - releasedAt
  expect(await next.release()).toBe('released')
  return ms
}

describe.each(NAMES)('Redis Cluster with %s', (client) => {
  it('wakes waiters by sharded pub/sub on every node', async () => {
    const [one, other] = [await start(client), await start(client)]
    for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) {
      const lease = await one.lock(name).acquire()
      const waiting = other.lock(name).acquire(SLOW_POLLING)
      await untilSubscribed(name)
      expect(await handOver(lease, waiting)).toBeLessThan(POLL_INTERVAL_MS / 2)
    }
  })

  it("counts the waiters of a semaphore on every node, but not a lock's", async () => {
    const [holder, ...waiters] = [await start(client), await start(client), await start(client)]
    const engine = engineOf(holder)
    for (const name of ['a', 'b', 'c'].map((letter) => `${letter}-crowd`)) {
      const take = (holdfast: Holdfast) =>
        holdfast.permitSemaphore(name, { permits: 1 }).acquire(SLOW_POLLING)
      const lease = await take(holder)
      const served = waiters.map(async (waiter) => (await take(waiter)).release())
      const count = async () => engine.subscriberCount?.({ family: 'semaphore', name })
      await eventually(async () => (await count()) === 2, `two subscribers of ${name}`)
      // A client sends a command without a key to any node, so one right answer may be luck.
      for (let i = 0; i < 10; i++) expect(await count()).toBe(2)
      await Promise.all([lease.release(), ...served])
      expect(await engine.subscriberCount?.({ family: 'lock', name })).toBeUndefined()
    }
  })

  it("wakes waiters across two instances when only one of them sets `shardedPubSub: 'on'`", async () => {
    const [explicit, detected] = [await start(client, { shardedPubSub: 'on' }), await start(client)]
    for (const [one, other] of [
      [explicit, detected],
      [detected, explicit],
    ] as const) {
      const lease = await one.lock('on').acquire()
      const waiting = other.lock('on').acquire(SLOW_POLLING)
      await untilSubscribed('on')
      expect(await handOver(lease, waiting)).toBeLessThan(POLL_INTERVAL_MS / 2)
    }
  })

  it("waits for the slot's replica before granting a lock", async () => {
    const holdfast = await start(client)
    const primary = await cluster.primaryOf(slotOf('waited'))
    const before = await commandCount(primary, 'wait')
    await holdfast.lock('waited').using(() => undefined)
    expect(await commandCount(primary, 'wait')).toBeGreaterThan(before)
  })

  it("wakes waiters by ordinary pub/sub with `shardedPubSub: 'off'`", async () => {
    const options = { shardedPubSub: 'off' } as const
    const [one, other] = [await start(client, options), await start(client, options)]
    const lease = await one.lock('off').acquire()
    const waiting = other.lock('off').acquire(SLOW_POLLING)
    const channel = 'redisson_lock__channel:{off}'
    await eventually(async () => {
      const counts = cluster.nodes.map((node) => node.send('PUBSUB', 'NUMSUB', channel))
      return (await Promise.all(counts)).some((count) => (count as [string, number])[1] > 0)
    }, 'a subscription')
    expect(await handOver(lease, waiting)).toBeLessThan(POLL_INTERVAL_MS / 2)
  })

  it('supports the other lock types, semaphores and latches', async () => {
    const holdfast = await start(client)
    const done: string[] = []
    await holdfast.mutex('mutex').using(() => done.push('mutex'))
    await holdfast.fairLock('fair').using(() => done.push('fair'))
    await holdfast.fencedLock('fenced').using((lease) => done.push(`fenced ${String(lease.token)}`))
    await holdfast.spinLock('spin').using(() => done.push('spin'))
    const { read, write } = holdfast.readWriteLock('read-write')
    await write.using((within) => read.using({ within }, () => done.push('read-write')))
    await holdfast.semaphore('semaphore', { permits: 2 }).using(() => done.push('semaphore'))
    await holdfast.permitSemaphore('permits', { permits: 2 }).using(() => done.push('permits'))
    const latch = holdfast.countDownLatch('latch')
    await latch.trySetCount(1)
    const waiting = latch.wait({ waitTime: 20_000 })
    await latch.countDown()
    await waiting
    expect(done).toEqual([
      'mutex',
      'fair',
      expect.stringMatching(/^fenced \d+$/),
      'spin',
      'read-write',
      'semaphore',
      'permits',
    ])
  })

  it('keeps a lease and its waiter while their slot migrates', async () => {
    const name = `moves:${client}`
    const slot = slotOf(name)
    const [one, other] = [
      await start(client, { lockWatchdogTimeout: REAL_TIME_LEASE_MS }),
      await start(client),
    ]
    const lease = await one.lock(name).acquire()
    const waiting = other.lock(name).acquire(SLOW_POLLING)
    await untilSubscribed(name)
    const migration = await cluster.migrate(slot)
    await migration.moveKeys()
    // A key in the same slot that does not exist on either node yet.
    const fresh = one.lock(`{${name}}:fresh`).acquire({ waitTime: 20_000 })
    await untilRenewed([name])
    expect(lease.held).toBe(true)
    await migration.end()
    await (await fresh).release()
    await untilRenewed([name])
    expect(lease.held).toBe(true)
    await untilSubscribed(name)
    expect(await handOver(lease, waiting)).toBeLessThan(POLL_INTERVAL_MS / 2)
  }, 60_000)

  it('subscribes again when the server ends a subscription', async () => {
    const name = `ended:${client}`
    const [one, other] = [await start(client), await start(client)]
    const lease = await one.lock(name).acquire()
    const waiting = other.lock(name).acquire(SLOW_POLLING)
    await untilSubscribed(name)
    const primary = await cluster.primaryOf(slotOf(name))
    await eventually(async () => (await waitlistInKey(primary, 'lock', name))?.length === 1, 'a waiter')
    // A failover ends subscriptions too. Here the slot keeps its node, so polling the slot map cannot restore them.
    await primary.send('CLUSTER', 'DELSLOTS', slotOf(name))
    await primary.send('CLUSTER', 'ADDSLOTS', slotOf(name))
    await untilSubscribed(name)
    expect(await handOver(lease, waiting)).toBeLessThan(POLL_INTERVAL_MS / 2)
  }, 60_000)
})

it.each(Object.entries(CLUSTER_CLIENTS))(
  '%s subscribes again to only the channel that the server ended, each time',
  async (_name, open) => {
    const [ended, kept] = ['{b}:ended', '{f}:kept']
    const primary = await cluster.primaryOf(slotOf(ended))
    expect(await cluster.primaryOf(slotOf(kept))).toBe(primary)
    const client = await open(cluster.port)
    using _closingClient = { [Symbol.dispose]: () => client.destroy() }
    const adapter = createAdapter(client.raw)
    await using _closingAdapter = { [Symbol.asyncDispose]: () => adapter.close() }
    await eventually(() => adapter.readiness === 'ready', 'the client is connected')
    const notifications = new Set<string>()
    const subscriber = adapter.createSubscriber(
      {
        onMessage: () => undefined,
        onDown: (_cause, channels) => notifications.add(`down ${String(channels)}`),
        onResync: (channels) => notifications.add(`resync ${String(channels)}`),
      },
      true,
    )
    await using _closingSubscriber = { [Symbol.asyncDispose]: () => subscriber.close() }
    for (const channel of [ended, kept]) await subscriber.subscribe(channel)

    for (let round = 0; round < 2; round++) {
      notifications.clear()
      await primary.send('CLUSTER', 'DELSLOTS', slotOf(ended))
      await primary.send('CLUSTER', 'ADDSLOTS', slotOf(ended))
      await eventually(() => notifications.has(`resync ${ended}`), 'the channel is restored')
      expect([...notifications]).toEqual([`down ${ended}`, `resync ${ended}`])
    }
  },
  60_000,
)

it.each(['ioredis 6', ...inMatrixRun(...NAMES.filter((name) => name !== 'ioredis 6'))])(
  '%s acquires and renews a multiLock whose members are in different slots',
  async (client) => {
    const holdfast = await start(client, { lockWatchdogTimeout: REAL_TIME_LEASE_MS })
    const locks = ['m1', 'm2', 'm3', 'm4'].map((name) => holdfast.lock(name))
    const lease = await holdfast.multiLock(locks).acquire()
    await untilRenewed(locks.map(({ name }) => name))
    expect(lease.held).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await Promise.all(locks.map((lock) => lock.isLocked()))).toEqual([false, false, false, false])
  },
)

it.each(NAMES.filter((name) => name.startsWith('ioredis')))(
  'the error names the missing permission when the ACL denies the CLUSTER command to %s',
  async (client) => {
    const setUser = (rule: string): Promise<unknown> =>
      Promise.all(cluster.nodes.map((node) => node.send('ACL', 'SETUSER', 'default', rule)))
    await setUser('-cluster')
    try {
      // This clock stands still while the process is paused, so the client has time to learn the cause.
      const clock = new ManualClock()
      const holdfast = await start(client, { clock, commandTimeout: 1_000 })
      const attempt = holdfast.lock('a').tryAcquire()
      await untilSettled(clock, attempt)
      await expect(attempt).rejects.toThrow(/did not connect within \d+ ms.*: .*cluster/i)
    } finally {
      await setUser('+cluster')
    }
  },
)

it.each(NAMES)('an acquire with %s waits until the cluster stops replying CLUSTERDOWN', async (client) => {
  const name = `nobody:${client}`
  const primary = await cluster.primaryOf(slotOf(name))
  const ranges = await cluster.ranges()
  const other = ranges.find((range) => range.primary === primary && range.from !== slotOf(name))?.from ?? 0
  const holdfast = await start(client)
  await holdfast.lock(name).using(() => undefined)
  await primary.send('CONFIG', 'RESETSTAT')
  // With one slot unassigned, the node refuses commands for all slots.
  await primary.send('CLUSTER', 'DELSLOTS', other)
  const refused = async (): Promise<boolean> =>
    /errorstat_CLUSTERDOWN:count=\d/.test(String(await primary.send('INFO', 'errorstats')))
  const waiting = holdfast.lock(name).acquire({ waitTime: 30_000 })
  try {
    await eventually(refused, 'a refusal')
  } finally {
    await primary.send('CLUSTER', 'ADDSLOTS', other)
  }
  expect(await (await waiting).release()).toBe('released')
})

it.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'a non-cluster $name client fails to acquire a lock that belongs to another cluster node, and leaves no key there',
  async (variant) => {
    await using one = await memberOfOne(variant, cluster.port)
    const names = ['a', 'b', 'c', 'd', 'e', 'f']
    const primaries = await Promise.all(names.map((name) => cluster.primaryOf(slotOf(name))))
    const onOtherNodes = names.filter((_, i) => primaries[i]?.port !== cluster.port)
    expect(onOtherNodes.length).toBeGreaterThan(0)
    for (const name of onOtherNodes) {
      await expect(one.holdfast.lock(name).acquire()).rejects.toThrow('give Holdfast a cluster client')
      expect(await (await cluster.primaryOf(slotOf(name))).send('EXISTS', name)).toBe(0)
    }
  },
)

it.each(['on', 'off'] as const)(
  "the queue of a lock moves with its slot, with `shardedPubSub: '%s'`",
  async (shardedPubSub) => {
    const name = `queued:${shardedPubSub}`
    const fleet = await Promise.all(
      NAMES.map((client) => start(client, { shardedPubSub, clock: SLOW_CLOCK })),
    )
    const locks = fleet.map((holdfast) => holdfast.lock(name))
    const readWaitlist = async () => waitlistInKey(await cluster.primaryOf(slotOf(name)), 'lock', name)
    const { serve } = await queueUp(locks, readWaitlist)
    const waiters = await readWaitlist()

    const migration = await cluster.migrate(slotOf(name))
    await migration.moveKeys()
    await migration.end()
    expect(await readWaitlist()).toEqual(waiters)
    // A waiter ignores the queue until it has subscribed again.
    expect(await serve()).toHaveLength(locks.length)
    await expectServedInOrder(locks, readWaitlist)
  },
  60_000,
)

describe('when a cluster primary dies', () => {
  it('leases and waiters survive the failover with every client', async () => {
    const names = NAMES.map((client) => `{dies}:${client}`)
    const ones = await Promise.all(NAMES.map((client) => start(client, { lockWatchdogTimeout: 20_000 })))
    const others = await Promise.all(NAMES.map((client) => start(client)))
    const leases = await Promise.all(ones.map((holdfast, i) => holdfast.lock(names[i] ?? '').acquire()))
    const waiting = others.map((holdfast, i) => holdfast.lock(names[i] ?? '').acquire({ waitTime: 90_000 }))
    await sleep(300)
    const primary = await cluster.primaryOf(slotOf('{dies}'))
    await primary.kill()
    const again = ones.map((holdfast, i) =>
      holdfast.lock(`{dies}:again ${String(i)}`).using({ waitTime: 60_000 }, () => NAMES[i]),
    )
    expect(await Promise.all(again)).toEqual(NAMES)
    expect(leases.map(({ held }) => held)).toEqual(NAMES.map(() => true))
    for (const [i, lease] of leases.entries())
      expect(await handOver(lease, waiting[i] as Promise<Lease>)).toBeLessThan(POLL_INTERVAL_MS)
  }, 120_000)
})
