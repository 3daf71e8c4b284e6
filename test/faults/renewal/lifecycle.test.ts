/** When renewal starts and stops, and which lease time it uses. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { LeaseLostError, ManualClock } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { Gate, openFixture, trackSettled } from '../support/fixture.ts'
import {
  markHandled,
  IDLE,
  untilMoreEvents,
  ttl,
  untilSettled,
  untilCompensated,
  SHORT_LEASE_MS,
} from '../support/helpers.ts'
import { answers, sends, loadScripts } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const REASON = new Error('the caller went away')

test('a lock extends the TTL over three renewals without the key ever expiring', async () => {
  await using fixture = await openFixture()
  const lease = await fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }).lock(NAME).acquire()
  let [raised, last] = [0, SHORT_LEASE_MS]
  await eventually(async () => {
    const remaining = await ttl(fixture, NAME)
    expect(remaining).toBeGreaterThan(0)
    if (remaining > last) raised += 1
    last = remaining
    return raised === 3
  }, 'the third renewal')
  expect(lease.held).toBe(true)
})

test("fault 3: when a renewal's reply arrives after the timeout, the lease is extended from the time the renewal was sent", async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const clock = new ManualClock()
  const lease = await fixture
    .holdfast({ clock }, fixture.ioredis({ port: proxy.port }))
    .lock(NAME)
    .acquire()
  const failed = fixture.record('holdfast:renew:failed')
  const renewed = fixture.record('holdfast:renew:ok')
  const gate = proxy.holdReplies(answers('renew'))
  await clock.advance(10_000)
  await gate.caught()
  await clock.advance(3_000)
  await eventually(() => failed.length === 1, 'the renewal times out')
  expect(lease.remaining).toBe(30_000 - 302 - 13_000)
  gate.release()
  await eventually(() => renewed.length === 1, 'the late reply arrives')
  expect(lease.remaining).toBe(30_000 - 302 - 3_000)
})

test('fault 3: extend() and release() take effect even if every reply arrives after the command timeout', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  // The server has cached only the acquire script.
  const lease = await fixture
    .holdfast({ commandTimeout: 100 }, fixture.ioredis({ port: proxy.port }))
    .lock(NAME)
    .acquire()
  proxy.delayReplies(500)
  await eventually(async () => {
    await lease.extend(100_000).catch(() => undefined)
    return (await ttl(fixture, NAME)) > 60_000
  }, 'the lease is extended')
  await eventually(() => lease.remaining > 60_000, 'the holder sees the extension')
  expect(await lease.release()).toBe('unknown')
  await fixture.untilGone(NAME)
})

test('fault 6: an acquire aborted while the client is disconnected is never sent', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const client = fixture.ioredis({ port: proxy.port })
  const holdfast = fixture.holdfast({}, client)
  expect(await holdfast.lock(NAME).isLocked()).toBe(false)
  proxy.refuse()
  proxy.cutAll()
  await eventually(() => client.status !== 'ready', 'the client notices the disconnect')
  const controller = new AbortController()
  const got = markHandled(holdfast.lock(NAME).acquire({ signal: controller.signal }))
  await sleep(10)
  controller.abort(REASON)
  await expect(got).rejects.toBe(REASON)
  await expect(holdfast.lock(NAME).acquire({ signal: controller.signal })).rejects.toBe(REASON)
  await proxy.accept()
  expect(await holdfast.lock(NAME).isLocked()).toBe(false)
  expect(proxy.count(sends('acquire'))).toBe(0)
  expect(holdfast.stats()).toEqual(IDLE)
})

test.each(['lock', 'mutex'] as const)(
  'fault 6: a %s acquire aborted in flight is undone and never renewed',
  async (family) => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast(
      { lockWatchdogTimeout: SHORT_LEASE_MS },
      fixture.ioredis({ port: proxy.port }),
    )
    const granted = fixture.record('holdfast:acquire:granted')
    const gate = proxy.holdReplies(answers('acquire'))
    const controller = new AbortController()
    const got = markHandled(holdfast[family](NAME).acquire({ signal: controller.signal }))
    await gate.caught()
    expect(await fixture.command('EXISTS', NAME)).toBe(1)
    controller.abort(REASON)
    await expect(got).rejects.toBe(REASON)
    gate.release()
    await untilCompensated(holdfast)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    expect(holdfast.stats()).toEqual(IDLE)
    expect(granted).toEqual([])

    const renewed = fixture.record('holdfast:renew:ok')
    await holdfast.lock('witness').acquire()
    await untilMoreEvents(renewed, 'witness', 2)
    expect(proxy.count(sends('renew', NAME))).toBe(0)
  },
)

/** Microtasks between the client receiving the reply and the abort. Processing a grant takes several. */
const HOPS = Array.from({ length: 16 }, (_, hops) => hops)

test('fault 6: an abort in the same tick as the grant either releases the lock or has no effect', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const client = fixture.ioredis()
  const holdfast = fixture.holdfast({}, client)
  const send = client.sendCommand.bind(client)
  const granted = fixture.record('holdfast:acquire:granted')
  const ends: string[] = []

  for (const hops of HOPS) {
    const controller = new AbortController()
    const grants = granted.length
    let grantedBefore = -1
    client.sendCommand = (...args) => {
      client.sendCommand = send
      const reply = send(...args) as Promise<unknown>
      void reply.then(async () => {
        for (let left = hops; left > 0; left--) await undefined
        grantedBefore = granted.length
        controller.abort(REASON)
      })
      return reply
    }
    const end = await holdfast
      .lock(NAME)
      .acquire({ signal: controller.signal })
      .then(
        async (lease) => {
          expect(lease.held).toBe(true)
          // A lease is returned only if the grant came before the abort.
          if (grantedBefore >= 0) expect(grantedBefore).toBeGreaterThan(grants)
          expect(await fixture.command('HKEYS', NAME)).toEqual([lease.owner])
          await sleep(0)
          expect(lease.held).toBe(true)
          expect(await lease.release()).toBe('released')
          return 'late'
        },
        (reason: unknown) => {
          expect(reason).toBe(REASON)
          return 'given back'
        },
      )
    ends.push(end)
    expect(holdfast.stats().held).toBe(0)
    await fixture.untilGone(NAME)
  }
  // If an abort comes too late, so does every later one.
  expect(ends[0]).toBe('given back')
  expect(ends.at(-1)).toBe('late')
  expect(ends).toEqual([...ends].sort())
})

test.each(['ioredis', 'node-redis'] as const)(
  'fault 12: a renewal in flight when the callback ends leaves no timer or key behind (%s)',
  async (library) => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const clock = new ManualClock()
    const client =
      library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
    const holdfast = fixture.holdfast({ clock }, client)
    const gate = proxy.holdRequests(sends('renew'))
    const work = new Gate()
    const used = markHandled(holdfast.lock(NAME).using(() => work.opened))
    await eventually(() => holdfast.stats().held === 1, 'the lock is held')

    await clock.advance(10_000)
    await gate.caught()
    work.open()
    await eventually(() => proxy.count(sends('release')) === 1, 'the release is queued after the renewal')
    if (library === 'ioredis') gate.release()
    // node-redis rejects the commands in flight when the connection breaks.
    else proxy.cutAll()
    await untilSettled(clock, used)
    await used
    await clock.advance(120_000)
    // This round trip flushes every earlier command.
    expect(await holdfast.lock(NAME).isLocked()).toBe(false)
    expect(proxy.count(sends('renew'))).toBe(1)
    await clock.advance(120_000)
    expect(clock.pendingTimers).toBe(0)
    expect(holdfast.stats()).toEqual(IDLE)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  },
)

test('fault 12: an extend() in flight when the callback ends rejects and leaves no timer or key behind', async () => {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const clock = new ManualClock()
  const holdfast = fixture.holdfast({ clock }, fixture.ioredis({ port: proxy.port }))
  const gate = proxy.holdRequests(sends('renew'))
  let extending: Promise<void> | undefined = undefined
  const used = holdfast.lock(NAME).using((lease) => {
    extending = markHandled(lease.extend(20_000))
  })
  await gate.caught()
  await clock.advance(0)
  expect(trackSettled(used).settled).toBe(false)
  gate.release()
  await used
  await expect(extending).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
  await clock.advance(120_000)
  expect(clock.pendingTimers).toBe(0)
  expect(holdfast.stats()).toEqual(IDLE)
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
})

test.each(['lock', 'mutex'] as const)('fault 15: each %s lease uses its own lease time', async (family) => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast()[family](NAME)
  const hour = await lock.acquire({ leaseTime: 3_600_000 })
  expect(await ttl(fixture, NAME)).toBeGreaterThan(3_599_900)
  await hour.release()
  const watched = await lock.acquire()
  expect(await ttl(fixture, NAME)).toBeLessThanOrEqual(30_000)
  await watched.release()

  // Concurrent callers that share one lock object.
  const times = [60_000, 10_000, 20_000, undefined]
  const seen = await Promise.all(
    times.map((leaseTime) =>
      lock.using({ leaseTime }, async ({ remaining }) => ({ rest: await ttl(fixture, NAME), remaining })),
    ),
  )
  seen.forEach(({ rest, remaining }, index) => {
    const asked = times[index] ?? 30_000
    expect(rest).toBeLessThanOrEqual(asked)
    expect(rest).toBeGreaterThan(asked - 10)
    expect(remaining).toBeLessThanOrEqual(rest)
  })
})

test('fault 15: a nested acquire or release never shortens the TTL of the lock', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast().lock(NAME)
  const outer = await lock.acquire({ leaseTime: 10_000 })
  const same = await lock.acquire({ within: outer, leaseTime: 10_000 })
  await same.release()
  expect(await ttl(fixture, NAME)).toBeLessThanOrEqual(10_000)
  expect(await ttl(fixture, NAME)).toBeGreaterThan(9_900)

  const shorter = await lock.acquire({ within: outer, leaseTime: 1_000 })
  expect(await ttl(fixture, NAME)).toBeGreaterThan(9_900)
  await shorter.release()
  const longer = await lock.acquire({ within: outer, leaseTime: 100_000 })
  await longer.release()
  expect(await ttl(fixture, NAME)).toBeGreaterThan(90_000)
  expect(outer.remaining).toBeGreaterThan(90_000)
  expect(await outer.release()).toBe('released')
})

test('fault 17: maxHold stops renewing a lease whose callback hangs', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast(
    { lockWatchdogTimeout: SHORT_LEASE_MS },
    fixture.ioredis({ port: proxy.port }),
  )
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  const hanging = new Gate()
  const aborts: unknown[] = []
  const used = markHandled(
    holdfast.lock(NAME).using({ maxHold: 1_700 }, (lease) => {
      lease.signal.addEventListener('abort', () => aborts.push(lease.signal.reason))
      return hanging.opened
    }),
  )
  await untilMoreEvents(renewed, NAME, 1)
  await eventually(() => lost.length > 0, 'maxHold has passed')
  expect(lost).toMatchObject([{ lock: NAME, reason: 'max-hold' }])
  expect(aborts).toEqual([expect.objectContaining({ reason: 'max-hold' })])
  const before = proxy.count(sends('renew'))

  // The lock is never released, so the next owner gets it when the key expires.
  const next = await fixture.holdfast().lock(NAME).acquire({ leaseTime: 60_000 })
  expect(proxy.count(sends('renew'))).toBe(before)
  expect(trackSettled(used).settled).toBe(false)
  hanging.open()
  await expect(used).rejects.toThrow(LeaseLostError)
  expect(await fixture.command('HKEYS', NAME)).toEqual([next.owner])
  expect(next.held).toBe(true)
})

test('fault 17: a maxHold option set on the Holdfast instance applies to the leases of that instance', async () => {
  const clock = new ManualClock()
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ clock, maxHold: 45_000 })
  const lease = await holdfast.lock(NAME).acquire()
  const { signal } = lease
  const renewed = fixture.record('holdfast:renew:ok')
  for (let times = 1; times <= 4; times++) {
    await clock.advance(10_000)
    await eventually(() => renewed.length === times, 'the lease is renewed')
  }
  await clock.advance(4_999)
  expect(signal.aborted).toBe(false)
  await clock.advance(1)
  expect(signal.reason).toMatchObject({ reason: 'max-hold' })
  expect(lease.held).toBe(false)
})
