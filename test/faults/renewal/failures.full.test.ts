/** How the watchdog handles renewals that fail, are refused or get no reply. */
import { expect, test } from 'vitest'
import type { Holdfast, Lease, LostEvent } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import {
  eventsFor,
  untilMoreEvents,
  OTHER_OWNER,
  ttl,
  SHORT_LEASE_MS,
  untilRenewed,
} from '../support/helpers.ts'
import { answers, sends, loadScripts } from '../support/requests.ts'
import { stolenEvent } from '../../contract/event-fields.ts'

simulateEachTest()

/** Long enough for two failed renewals. */
const LEASE_MS = 3_600

interface Outage {
  readonly outage: string
  /** Use node-redis, which rejects a command whose reply is lost. ioredis would resend it. */
  readonly rejects?: true
  readonly begin: (fixture: RedisFixture, proxy: Proxy) => Promise<unknown> | undefined
  readonly end: (fixture: RedisFixture, proxy: Proxy) => Promise<unknown>
}

const OUTAGES: readonly Outage[] = [
  {
    outage: 'paused writes',
    begin: (fixture) => fixture.command('CLIENT', 'PAUSE', 60_000, 'WRITE'),
    end: (fixture) => fixture.command('CLIENT', 'UNPAUSE'),
  },
  {
    outage: 'BUSY replies',
    begin: (fixture) => fixture.startEndlessScript(),
    end: (fixture) => fixture.killEndlessScript(),
  },
  {
    outage: 'READONLY replies',
    begin: (fixture) => fixture.command('REPLICAOF', '127.0.0.1', 1),
    end: (fixture) => fixture.command('REPLICAOF', 'NO', 'ONE'),
  },
  {
    outage: 'a broken connection',
    begin: (_fixture, proxy) => {
      proxy.refuse()
      proxy.cutAll()
      return undefined
    },
    end: (_fixture, proxy) => proxy.accept(),
  },
  {
    outage: 'lost replies',
    rejects: true,
    begin: (_fixture, proxy) => {
      proxy.dropReply(answers('renew'), 2)
      return undefined
    },
    end: () => Promise.resolve(),
  },
  {
    outage: 'revoked permissions',
    begin: (fixture) => fixture.command('ACL', 'SETUSER', 'default', '-evalsha', '-eval'),
    end: (fixture) => fixture.command('ACL', 'SETUSER', 'default', '+@all'),
  },
]

async function expectLeaseSurvives({ outage: name, rejects, begin, end }: Outage): Promise<void> {
  await using fixture = await openFixture()
  await loadScripts(fixture)
  const proxy = await fixture.proxy()
  const failed = fixture.record('holdfast:renew:failed')
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  const client =
    rejects === true
      ? await fixture.nodeRedis(proxy.port)
      : fixture.ioredis({ port: proxy.port, retryStrategy: () => 20 })
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: LEASE_MS, commandTimeout: 150 }, client)
  const lease = await holdfast.lock(name).acquire()

  await begin(fixture, proxy)
  await untilMoreEvents(failed, name, 2)
  await end(fixture, proxy)
  await untilMoreEvents(renewed, name, 1)
  expect(await ttl(fixture, name)).toBeGreaterThan(LEASE_MS - 200)
  expect(lease.held).toBe(true)
  // Renewal continues after the first success.
  await untilMoreEvents(renewed, name, 1)
  expect(eventsFor(lost, name)).toEqual([])
  expect(await lease.release()).toBe('released')
}

test.each(OUTAGES)('fault 3: the watchdog keeps a lease alive through $outage', expectLeaseSurvives)

test('fault 4: the watchdog renews a new lease after the previous lease on the lock was lost', async () => {
  await using fixture = await openFixture()
  const name = 'taken again'
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  const lock = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }).lock(name)
  const first = await lock.acquire()
  expect(first.held).toBe(true)
  await fixture.command('DEL', name)
  await eventually(() => eventsFor(lost, name).length === 1, 'the loss is noticed')

  const second = await lock.acquire()
  // The first lease is never released. Its leftover state must not block renewal of the second.
  expect(first.held).toBe(false)
  for (let times = 0; times < 9; times++) {
    await untilMoreEvents(renewed, name, 1)
    expect(await ttl(fixture, name)).toBeGreaterThan(0)
  }
  expect(eventsFor(renewed, name).every(({ owner }) => owner === second.owner)).toBe(true)
  expect(second.held).toBe(true)
  expect(eventsFor(lost, name)).toHaveLength(1)
})

interface HeldLock {
  readonly holdfast: Holdfast
  readonly lease: Lease
  readonly proxy: Proxy
  readonly losses: () => readonly LostEvent[]
  /** Waits for this many renewal periods, measured on a second lock. */
  readonly periods: (times: number) => Promise<void>
}

async function holdWithWitness(
  fixture: RedisFixture,
  family: 'lock' | 'mutex',
  name: string,
): Promise<HeldLock> {
  const proxy = await fixture.proxy()
  const renewed = fixture.record('holdfast:renew:ok')
  const lost = fixture.record('holdfast:lost')
  const holdfast = fixture.holdfast(
    { lockWatchdogTimeout: SHORT_LEASE_MS },
    fixture.ioredis({ port: proxy.port }),
  )
  const witness = `witness of ${name}`
  await holdfast.lock(witness).acquire()
  const lease = await holdfast[family](name).acquire()
  expect(lease.held).toBe(true)
  const periods = (times: number): Promise<void> => untilMoreEvents(renewed, witness, times)
  return { holdfast, lease, proxy, losses: () => eventsFor(lost, name), periods }
}

interface Replacement {
  readonly what: string
  readonly family: 'lock' | 'mutex'
  readonly write: ((name: string) => readonly (string | number)[]) | undefined
}

const REPLACEMENTS: readonly Replacement[] = [
  { what: 'no key', family: 'lock', write: undefined },
  { what: "another owner's key", family: 'lock', write: (name) => ['HSET', name, OTHER_OWNER, 1] },
  { what: 'another type of key', family: 'lock', write: (name) => ['SET', name, 'a value'] },
  { what: 'no key', family: 'mutex', write: undefined },
  { what: "another owner's key", family: 'mutex', write: (name) => ['SET', name, 'another token'] },
  { what: 'another type of key', family: 'mutex', write: (name) => ['RPUSH', name, 'a'] },
]

test.each(REPLACEMENTS)(
  'fault 7: the lease of a $family is reported as lost once, and no longer renewed, when a renewal finds $what',
  async ({ what, family, write }) => {
    await using fixture = await openFixture()
    const name = `${family}: ${what}`
    const { lease, proxy, losses, periods } = await holdWithWitness(fixture, family, name)
    const { signal } = lease
    const aborts: unknown[] = []
    signal.addEventListener('abort', () => aborts.push(signal.reason))
    // The first renewal also loads the script, so it counts as two requests.
    await untilRenewed([name])
    await fixture.command('DEL', name)
    if (write !== undefined) await fixture.command(...write(name))
    const before = proxy.count(sends('renew', name))
    const image = await fixture.command('DUMP', name)

    await eventually(() => losses().length > 0, 'the loss is reported')
    await periods(3)
    expect(proxy.count(sends('renew', name)) - before).toBeLessThanOrEqual(1)
    expect(losses()).toEqual([stolenEvent(name, lease.owner)])
    expect(aborts).toEqual([expect.objectContaining({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })])
    expect(lease.held).toBe(false)
    expect(await lease.release()).toBe('stolen')
    expect(await fixture.command('DUMP', name)).toEqual(image)
    expect(await ttl(fixture, name)).toBe(write === undefined ? -2 : -1)
  },
)

test.each(['lock', 'mutex'] as const)(
  'fault 8: renewal never re-acquires a %s that expired between two renewals',
  async (family) => {
    await using fixture = await openFixture()
    const name = `a ${family} with a gap`
    const { lease, losses, periods } = await holdWithWitness(fixture, family, name)
    const other = fixture.holdfast()[family](name)
    // Between two renewals the key expires, and another owner acquires and releases it.
    await periods(1)
    await fixture.command('PEXPIRE', name, 1)
    await (await other.acquire({ pollInterval: 5 })).release()

    await eventually(() => losses().length > 0, 'the loss is reported')
    expect(losses()).toEqual([stolenEvent(name, lease.owner)])
    expect(await fixture.command('EXISTS', name)).toBe(0)
    await periods(2)
    expect(await fixture.command('EXISTS', name)).toBe(0)
    expect(await lease.release()).toBe('stolen')
  },
)

interface Silence {
  readonly silence: string
  readonly begin: (fixture: RedisFixture, proxy: Proxy) => void
  readonly end: (fixture: RedisFixture) => void
}

const SILENCES: readonly Silence[] = [
  {
    silence: 'a frozen server',
    begin: (fixture) => fixture.server.pause(),
    end: (fixture) => fixture.server.resume(),
  },
  {
    silence: 'a network that drops all traffic',
    begin: (_fixture, proxy) => {
      proxy.blackHole()
    },
    end: () => undefined,
  },
]

test.each(SILENCES)(
  'fault 9: with $silence, the lease signal aborts before the key expires on the server',
  async ({ silence: name, begin, end }) => {
    await using fixture = await openFixture()
    const proxy = await fixture.proxy()
    const failed = fixture.record('holdfast:renew:failed')
    const options = { lockWatchdogTimeout: 1_800, commandTimeout: 100 }
    const holdfast = fixture.holdfast(options, fixture.ioredis({ port: proxy.port }))
    const { signal } = await holdfast.lock(name).acquire()
    begin(fixture, proxy)
    await new Promise((resolve) => {
      signal.addEventListener('abort', resolve)
    })
    end(fixture)
    // The key still exists, so no other owner can have acquired the lock yet.
    expect(await fixture.command('EXISTS', name)).toBe(1)
    expect(signal.reason).toMatchObject({ reason: 'expired' })
    // Failed renewals were reported while the lease was still valid.
    expect(eventsFor(failed, name).length).toBeGreaterThan(0)
    expect(eventsFor(failed, name).every(({ slack }) => slack > 0)).toBe(true)
  },
)
