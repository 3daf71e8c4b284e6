/** Subscriber connections that die silently, as when a firewall drops its state for them. */
import { expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import {
  IOREDIS_5,
  IOREDIS_6,
  NODE_REDIS_5,
  NODE_REDIS_6,
  open,
  VALKEY_GLIDE_2,
  type Variant,
} from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy } from '../../support/proxy.ts'
import { openFixture } from '../support/fixture.ts'

simulateEachTest()

/** Leases outlast the test, so an expiry cannot wake a waiter. */
const LONG_LEASE = { lockWatchdogTimeout: 3_600_000 }
const NAME = 'orders:42'
/** A short poll interval, so that a waiter soon finds a release whose message was lost. */
const FAST_POLL = { pollInterval: 1_000 }

interface WaitCase {
  readonly what: string
  readonly variant: Variant
  /** Blocks waiters, and returns a function that unblocks them. */
  hold(holder: Holdfast): Promise<() => Promise<unknown>>
  /** Waits, then releases anything it acquired. */
  wait(waiter: Holdfast, options: { readonly pollInterval?: number }): Promise<unknown>
}

/**
 * The fair lock is omitted: each waiter subscribes to its own channel, which exposes a dead connection at
 * once.
 */
const WAIT_CASES: readonly WaitCase[] = [
  {
    what: 'lock',
    variant: IOREDIS_6,
    hold: async (holder) => {
      const lease = await holder.lock(NAME).acquire()
      return () => lease.release()
    },
    wait: (waiter, options) => waiter.lock(NAME).using(options, () => undefined),
  },
  {
    what: 'write lock',
    variant: NODE_REDIS_6,
    hold: async (holder) => {
      const lease = await holder.readWriteLock(NAME).read.acquire()
      return () => lease.release()
    },
    wait: (waiter, options) => waiter.readWriteLock(NAME).write.using(options, () => undefined),
  },
  {
    what: 'permit',
    variant: VALKEY_GLIDE_2,
    hold: async (holder) => {
      const lease = await holder.permitSemaphore(NAME, { permits: 1 }).acquire()
      return () => lease.release()
    },
    wait: (waiter, options) =>
      waiter.permitSemaphore(NAME, { permits: 1 }).using(1, options, () => undefined),
  },
  {
    what: 'plain semaphore permit',
    variant: IOREDIS_5,
    hold: async (holder) => {
      const permit = await holder.semaphore(NAME, { permits: 1 }).acquire()
      return () => permit.release()
    },
    wait: (waiter, options) => waiter.semaphore(NAME, { permits: 1 }).using(1, options, () => undefined),
  },
  {
    what: 'latch',
    variant: NODE_REDIS_5,
    hold: async (holder) => {
      await holder.countDownLatch(NAME).trySetCount(1)
      return () => holder.countDownLatch(NAME).countDown()
    },
    wait: (waiter, options) => waiter.countDownLatch(NAME).wait(options),
  },
]

/** Blocks all replies on the current subscriber connections. New connections are unaffected. */
function silenceMessages(proxy: Proxy): void {
  const connections = new Set(
    proxy.requests.filter(({ name }) => name === 'SUBSCRIBE').map((r) => r.connection),
  )
  proxy.holdReplies(({ connection }) => connections.has(connection))
}

async function expectReplacement(waiting: WaitCase): Promise<void> {
  await using fixture = await openFixture()
  const holder = fixture.holdfast(LONG_LEASE)
  const proxy = await fixture.proxy()
  const client = await open(waiting.variant, proxy.port)
  fixture.defer(() => client.destroy())
  const waiter = fixture.holdfast(LONG_LEASE, client.raw as object)
  const woken = fixture.record('holdfast:wakeup')
  const diagnoses = fixture.record('holdfast:diagnosis')
  const silent = (): number => diagnoses.filter(({ kind }) => kind === 'link-silent').length

  /** Waits once, and returns whether a message ended the wait. */
  const round = async (options: { readonly pollInterval?: number }): Promise<boolean> => {
    const end = await waiting.hold(holder)
    const before = woken.length
    const waited = waiting.wait(waiter, options)
    await eventually(
      () => woken.slice(before).some(({ cause }) => cause === 'resync'),
      'the waiter subscribes',
    )
    // Let the attempt that follows the subscription fail. If this process pauses meanwhile, so does its proxy.
    await new Promise((resolve) => setTimeout(resolve, 200))
    await waiter.lock('through the proxy').isLocked()
    await end()
    await waited
    return woken.at(-1)?.cause === 'message'
  }
  await eventually(() => round({}), 'a message wakes the waiter')
  expect(silent()).toBe(0)

  silenceMessages(proxy)
  expect(await round(FAST_POLL)).toBe(false)
  await eventually(() => silent() === 1, 'the silent connection is detected')
  await eventually(() => round(FAST_POLL), 'a message wakes the waiter again')
  expect(silent()).toBe(1)
}

// Detection depends on what is waited for, and replacement on the client, so each is paired with one of the other.
test.each(WAIT_CASES)(
  'fault 45: a waiter for a $what replaces a silent subscriber connection of $variant.name after the first missed release',
  expectReplacement,
)
