/**
 * A client resends a command on a new connection while the original is still in transit. The original then
 * reaches the server after newer commands, and must have no effect.
 */
import { describe, expect, test } from 'vitest'
import type { Holdfast, HoldfastOptions, Lease } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { markHandled, untilMoreEvents, ttl } from '../support/helpers.ts'
import { sends, loadScripts, type Step } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const FAMILIES = ['lock', 'mutex'] as const

/** A server with the scripts cached, and a Holdfast behind a proxy whose ioredis client resends commands. */
class Harness implements AsyncDisposable {
  readonly fixture: RedisFixture
  readonly proxy: Proxy
  readonly holdfast: Holdfast

  private constructor(fixture: RedisFixture, proxy: Proxy, holdfast: Holdfast) {
    this.fixture = fixture
    this.proxy = proxy
    this.holdfast = holdfast
  }

  static async open(options: HoldfastOptions = {}): Promise<Harness> {
    const fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast(options, fixture.ioredis({ port: proxy.port }))
    await holdfast.lock(NAME).isLocked()
    return new Harness(fixture, proxy, holdfast)
  }

  /**
   * Runs a call while the proxy holds its `step` command and the resent copy is answered on a new connection.
   * Returns the call's result and a function that delivers the held command.
   */
  async overtake<T>(step: Step, call: () => Promise<T>): Promise<readonly [T, () => Promise<void>]> {
    const connection = this.proxy.accepted
    const gate = this.proxy.holdRequests(
      (request) => request.connection === connection && sends(step)(request),
    )
    const result = markHandled(call())
    await gate.caught()
    this.proxy.cutClients()
    const arrive = async (): Promise<void> => {
      const before = await this.fixture.scriptCount()
      gate.release()
      await eventually(async () => (await this.fixture.scriptCount()) > before, 'the late duplicate has run')
    }
    return [await result, arrive]
  }

  /** Returns the owner of the lock, or undefined if it is free. */
  async owner(): Promise<unknown> {
    const type = await this.fixture.command('TYPE', NAME)
    if (type === 'none') return undefined
    return type === 'hash'
      ? String(await this.fixture.command('HKEYS', NAME))
      : this.fixture.command('GET', NAME)
  }

  count(owner: string): Promise<unknown> {
    return this.fixture.command('HGET', NAME, owner)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.fixture[Symbol.asyncDispose]()
  }
}

describe.each(FAMILIES)('%s', (family) => {
  test('a late duplicate acquire does not retake a released lock', async () => {
    await using harness = await Harness.open()
    const [lease, arrive] = await harness.overtake('acquire', () => harness.holdfast[family](NAME).acquire())
    expect(harness.proxy.count(sends('acquire'))).toBe(2)
    expect(await harness.owner()).toBe(lease.owner)
    if (family === 'lock') expect(await harness.count(lease.owner)).toBe('1')
    expect(await lease.release()).toBe('released')
    await arrive()
    expect(await harness.owner()).toBeUndefined()
  })

  test('a late duplicate acquire does not affect the next owner', async () => {
    await using harness = await Harness.open()
    const [lease, arrive] = await harness.overtake('acquire', () => harness.holdfast[family](NAME).acquire())
    await lease.release()
    const next = await harness.fixture.holdfast()[family](NAME).acquire()
    await arrive()
    expect(await harness.owner()).toBe(next.owner)
    expect(await next.release()).toBe('released')
    expect(await harness.owner()).toBeUndefined()
  })

  test("a late duplicate acquire does not change the holder's count or TTL", async () => {
    await using harness = await Harness.open()
    const [lease, arrive] = await harness.overtake('acquire', () => harness.holdfast[family](NAME).acquire())
    await lease.extend(90_000)
    await arrive()
    expect(await harness.owner()).toBe(lease.owner)
    if (family === 'lock') expect(await harness.count(lease.owner)).toBe('1')
    expect(await ttl(harness.fixture, NAME)).toBeGreaterThan(80_000)
    expect(await lease.release()).toBe('released')
    expect(await harness.owner()).toBeUndefined()
  })

  test("a late duplicate renewal neither recreates the key nor extends the next owner's lease", async () => {
    await using harness = await Harness.open({ lockWatchdogTimeout: 1_800 })
    const renewed = harness.fixture.record('holdfast:renew:ok')
    const lease = await harness.holdfast[family](NAME).acquire()
    const [, arrive] = await harness.overtake('renew', () => untilMoreEvents(renewed, NAME, 1))
    expect(await lease.release()).toBe('released')
    await arrive()
    expect(await harness.owner()).toBeUndefined()

    const again = await harness.holdfast[family](NAME).acquire()
    const [, arriveToo] = await harness.overtake('renew', () => untilMoreEvents(renewed, NAME, 1))
    expect(await again.release()).toBe('released')
    const next = await harness.fixture.holdfast()[family](NAME).acquire({ leaseTime: 500 })
    const before = await ttl(harness.fixture, NAME)
    await arriveToo()
    expect(await ttl(harness.fixture, NAME)).toBeLessThanOrEqual(before)
    await next.release()
  })

  test('a late duplicate of a renewal, or of an extend() with a shorter time, does not reduce the TTL', async () => {
    await using harness = await Harness.open({ lockWatchdogTimeout: 1_800 })
    const renewed = harness.fixture.record('holdfast:renew:ok')
    const lease = await harness.holdfast[family](NAME).acquire()
    const [, arrive] = await harness.overtake('renew', () => untilMoreEvents(renewed, NAME, 1))
    const [, arriveToo] = await harness.overtake('renew', () => lease.extend(20_000))
    await lease.extend(60_000)
    for (const late of [arrive, arriveToo]) {
      await late()
      expect(await ttl(harness.fixture, NAME)).toBeGreaterThan(59_000)
    }
    expect(lease.remaining).toBeGreaterThan(59_000)
    expect(await lease.release()).toBe('released')
  })

  test('a late duplicate release does not free the next lease of the same process', async () => {
    await using harness = await Harness.open()
    const lock = harness.holdfast[family](NAME)
    const lease = await lock.acquire()
    const [outcome, arrive] = await harness.overtake('release', () => lease.release())
    expect(outcome).toBe('released')
    expect(harness.proxy.count(sends('release'))).toBe(2)
    const next = await lock.acquire()
    await arrive()
    expect(next.held).toBe(true)
    expect(await harness.owner()).toBe(next.owner)
    expect(await next.release()).toBe('released')
    expect(await harness.owner()).toBeUndefined()
  })

  test('a late duplicate release with minHold does not shorten the next lease', async () => {
    await using harness = await Harness.open()
    const lock = harness.holdfast[family](NAME)
    const lease = await lock.acquire({ minHold: 400 })
    const [outcome, arrive] = await harness.overtake('release', () => lease.release())
    expect(outcome).toBe('released')
    const next = await lock.acquire()
    await arrive()
    expect(await harness.owner()).toBe(next.owner)
    expect(await ttl(harness.fixture, NAME)).toBeGreaterThan(20_000)
  })
})

/** Acquires the lock twice, and returns the outer and inner leases. */
async function nest(harness: Harness): Promise<readonly [outer: Lease, inner: Lease]> {
  const lock = harness.holdfast.lock(NAME)
  const outer = await lock.acquire()
  return [outer, await lock.acquire({ within: outer })]
}

test('a late duplicate of a nested acquire does not prevent the final release', async () => {
  await using harness = await Harness.open()
  const lock = harness.holdfast.lock(NAME)
  const outer = await lock.acquire()
  const [inner, arrive] = await harness.overtake('acquire', () => lock.acquire({ within: outer }))
  expect(await harness.count(outer.owner)).toBe('2')
  expect(await inner.release()).toBe('still-held')
  expect(await harness.count(outer.owner)).toBe('1')
  await arrive()
  expect(await outer.release()).toBe('released')
  expect(await harness.owner()).toBeUndefined()
})

test('a late duplicate of a nested acquire does not retake a released lock', async () => {
  await using harness = await Harness.open()
  const lock = harness.holdfast.lock(NAME)
  const outer = await lock.acquire()
  const [inner, arrive] = await harness.overtake('acquire', () => lock.acquire({ within: outer }))
  await inner.release()
  expect(await outer.release()).toBe('released')
  await arrive()
  expect(await harness.owner()).toBeUndefined()
})

test('a late duplicate of a nested release does not free a lock that was re-entered', async () => {
  await using harness = await Harness.open()
  const [outer, inner] = await nest(harness)
  const [outcome, arrive] = await harness.overtake('leave', () => inner.release())
  expect(outcome).toBe('still-held')
  expect(await harness.count(outer.owner)).toBe('1')
  const again = await harness.holdfast.lock(NAME).acquire({ within: outer })
  await arrive()
  expect(await again.release()).toBe('still-held')
  expect(outer.held).toBe(true)
  expect(await harness.owner()).toBe(outer.owner)
  expect(await outer.release()).toBe('released')
  expect(await harness.owner()).toBeUndefined()
})

test("a late duplicate of a nested release does not change the next owner's hold count", async () => {
  await using harness = await Harness.open()
  const [outer, inner] = await nest(harness)
  const [, arrive] = await harness.overtake('leave', () => inner.release())
  await outer.release()
  const [next] = await nest(harness)
  await arrive()
  expect(await harness.count(next.owner)).toBe('2')
})
