/** Checks that one version reads each format that another has stored. */
import { hostname } from 'node:os'
import { createConnection } from 'mysql2/promise'
import pg from 'pg'
import { assert, describe, expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../src/engine/delivery.ts'
import type * as reservations from '../../../src/engine/model/reservation.ts'
import type { ReservationSet } from '../../../src/engine/operations.ts'
import type { Holdfast, SqlQuery } from '../../../src/index.ts'
import { releasesSince } from '../../../tools/test/release.mjs'
import { engineOf, internalsOf, libraryOf, sourceOf, type Library } from './libraries.ts'
import { HELD, LOCKS, MISSING, newName, VERY_LONG_MS, WAITING } from './objects.ts'
import { RedisStore, ServerStore, type Store } from './stores.ts'
import { pastTick } from '../../support/ticks.ts'

/** The objects and stored formats that the earlier releases do not have. */
const ADDED_IN: Readonly<Record<string, readonly string[]>> = {
  c80bc81: ['leader', 'latch with a TTL'],
  '6cf754c3': ['tick', 'ticket', 'reservation'],
  e1316e93: ['run record', 'release request', 'pause'],
  fdbc0f2f: ['announced run', 'sweep schedule'],
  '9176064e': ['permits option'],
  e10ffecb: ['marked total'],
}

interface Version {
  readonly library: Library
  /** Loads its rules for reservations, which the oldest releases lack. */
  readonly loadModel: () => Promise<typeof reservations>
}

async function versionOf(commit: string | undefined): Promise<Version> {
  return { library: await libraryOf(commit), loadModel: () => sourceOf(commit, 'engine/model/reservation') }
}

/** `writer` and `reader` are released commits, and default to the current version. */
export async function storedDataSuite(
  store: Store,
  { writer, reader }: { readonly writer?: string; readonly reader?: string },
): Promise<void> {
  const later = writer === undefined ? [] : releasesSince(writer).slice(1)
  const missing = [...MISSING[store.kind], ...later.flatMap((commit) => ADDED_IN[commit] ?? [])]
  const versions = [await versionOf(writer), await versionOf(reader)] as const
  describe(`${reader ?? 'the current version'} opens what ${writer ?? 'the current version'} has stored`, () => {
    declareTests(store, missing, versions)
  })
}

function declareTests(
  store: Store,
  missing: readonly string[],
  [writing, reading]: readonly [Version, Version],
): void {
  const [first, second] = [writing.library, reading.library]
  const stored = (format: string, behaviour: string, body: () => Promise<void>): void => {
    if (!missing.includes(format)) test(`${format}: ${behaviour}`, body)
  }
  const both = async (): Promise<readonly [Holdfast, Holdfast]> => [
    await store.holdfast(first),
    await store.holdfast(second),
  ]
  /** Writes with the first version, closes it, and only then opens the second. */
  const afterClosing = async (write: (holdfast: Holdfast) => Promise<unknown>): Promise<Holdfast> => {
    const writer = await store.holdfast(first)
    await write(writer)
    await writer.close()
    return store.holdfast(second)
  }

  // The holders stay connected, because closing would release their locks.
  for (const [kind, lockOf] of Object.entries(LOCKS))
    stored(kind, "one version reads the other's hold, and can remove it", async () => {
      const name = newName()
      const { owner } = await lockOf(await store.holdfast(first), name).acquire(HELD)
      const lock = lockOf(await store.holdfast(second), name)
      expect([await lock.tryAcquire(), await lock.isHeldBy(owner)]).toEqual([null, true])
      expect(await lock.remainingTime()).toBeGreaterThan(VERY_LONG_MS / 2)
      expect(await lock.forceRelease()).toBe(true)
      expect(await lock.tryAcquire()).not.toBeNull()
    })

  stored('read lock', "one version reads beside the other's reader, and cannot write", async () => {
    const name = newName()
    const [mine, theirs] = await both()
    const { owner } = await mine.readWriteLock(name).read.acquire(HELD)
    const { read, write } = theirs.readWriteLock(name)
    await read.using(() => undefined)
    expect([await write.tryAcquire(), await read.isHeldBy(owner)]).toEqual([null, true])
  })

  stored('permit semaphore', "one version counts the other's permits, and can release them", async () => {
    const name = newName()
    const [mine, theirs] = await both()
    const { ids } = await mine.permitSemaphore(name, { permits: 3 }).acquire(2, HELD)
    const semaphore = theirs.permitSemaphore(name)
    expect([await semaphore.acquired(), await semaphore.available()]).toEqual([2, 1])
    for (const id of ids) await semaphore.release(id)
    expect(await semaphore.available()).toBe(3)
  })

  stored('leader', "one version reads the other's term", async () => {
    const name = newName()
    const [mine, theirs] = await both()
    const { owner, token } = await mine.leader(name).campaign()
    expect(await theirs.leader(name).current()).toMatchObject({ owner, token })
  })

  stored('run record', 'one version lists and repeats the run that failed in the other', async () => {
    const name = newName()
    const reader = await afterClosing(async (writer) => {
      await writer.once(name, { at: pastTick(1) }, () => 0)
      await expect(writer.once(name, { at: pastTick(2) }, fail)).rejects.toThrow('failed')
    })
    const time = expect.any(Number) as number
    expect(await reader.jobs({ pattern: `${name}*` })).toMatchObject([
      {
        tick: pastTick(2),
        outcome: 'failed',
        attempt: 1,
        startedAt: time,
        endedAt: time,
        lastSuccessAt: time,
        process: { host: hostname(), pid: process.pid },
      },
    ])
    const retry = await reader.once(name, { at: pastTick(2), attempts: 2 }, ({ tick }) => tick.attempt)
    expect(retry).toEqual({ ran: true, value: 2 })
  })

  if (missing.includes('run record'))
    stored('tick', 'without a run record, its outcome is unknown and no attempt repeats it', async () => {
      const name = newName()
      const [old, current] = await both()
      await expect(current.once(name, { at: pastTick(1) }, fail)).rejects.toThrow('failed')
      await expect(old.once(name, { at: pastTick(2) }, fail)).rejects.toThrow('failed')
      for (const at of [pastTick(1), pastTick(2)]) {
        const retry = await current.once(name, { at, attempts: 3 }, () => 0)
        expect(retry).toEqual({ ran: false, reason: 'done', outcome: 'unknown' })
      }
      expect(await current.jobs({ pattern: `${name}*` })).toMatchObject([
        { tick: pastTick(2), outcome: 'unknown' },
      ])
    })

  stored('fenced lock', 'one version reads the token that the other stored before closing', async () => {
    const name = newName()
    let last = 0
    const reader = await afterClosing((writer) =>
      writer.fencedLock(name).using(({ token }) => (last = token)),
    )
    expect(await reader.fencedLock(name).token()).toBe(last)
    expect(await reader.fencedLock(name).using(({ token }) => token)).toBeGreaterThan(last)
  })

  stored(
    'tick',
    'one version skips the tick that the other ran before closing, and runs the next',
    async () => {
      const name = newName()
      const reader = await afterClosing((writer) => writer.once(name, { at: pastTick(1_000) }, () => 0))
      expect(await reader.once(name, { at: pastTick(1_000) }, () => 0)).toEqual({
        ran: false,
        reason: 'done',
      })
      expect(await reader.once(name, { at: pastTick(2_000) }, () => 0)).toEqual({ ran: true, value: 0 })
    },
  )

  stored(
    'announced run',
    'one version lists a run of which the other has only claimed the tick',
    async () => {
      const name = newName()
      const [mine, theirs] = await both()
      const engine = engineOf(mine)
      const execute = engine.execute.bind(engine)
      let listed: Promise<unknown> | undefined
      // Until the claim's reply arrives, the run is only in the field `next` of the record.
      vi.spyOn(engine, 'execute').mockImplementation(async (...args) => {
        const reply = await execute(...args)
        if (args[0].op === 'tick.claim') await (listed ??= theirs.jobs({ pattern: `${name}*` }))
        return reply
      })
      await mine.once(name, { at: pastTick(1) }, () => 0)
      expect(await listed).toMatchObject([{ tick: pastTick(1), attempt: 1, outcome: 'running' }])
    },
  )

  stored('release request', "reaches the other version's holder, but not its later calls", async () => {
    // The name of the request escapes these characters.
    const name = `{%}${newName()}`
    const [mine, theirs] = await both()
    const holder = await theirs.lock(name).acquire({ ...HELD, preemptible: true })
    const asking = mine.lock(name).acquire({ ...WAITING, requestRelease: true })
    await expect.poll(() => holder.releaseRequested.aborted, { timeout: 45_000 }).toBe(true)
    await holder.release()
    await (await asking).release()
    await mine.lock(name).requestRelease()
    const later = await theirs.lock(name).acquire({ ...HELD, preemptible: true })
    expect(later.releaseRequested.aborted).toBe(false)
    await mine.lock(name).requestRelease()
    await expect.poll(() => later.releaseRequested.aborted, { timeout: 45_000 }).toBe(true)
  })

  stored(
    'ticket',
    'one version adopts, only once, the lock that the other detached before closing',
    async () => {
      const name = newName()
      let ticket = ''
      const reader = await afterClosing(async (writer) => {
        ticket = await (await writer.fencedLock(name).acquire()).detach(HELD)
      })
      expect(await reader.fencedLock(name).holder()).toMatchObject({ detached: true })
      const lastToken = await reader.fencedLock(name).token()
      const adopted = await reader.adopt(ticket)
      expect([adopted?.held, lastToken > 0]).toEqual([true, true])
      expect(adopted?.token).toBeGreaterThan(lastToken)
      expect(await (await store.holdfast(first)).adopt(ticket)).toBeNull()
      expect(await adopted?.release()).toBe('released')
    },
  )

  stored('semaphore', 'one version reads the count that the other stored before closing', async () => {
    const name = newName()
    const reader = await afterClosing((writer) => writer.semaphore(name).trySet(5))
    expect(await reader.semaphore(name).trySet(9)).toBe(false)
    expect(await reader.semaphore(name).available()).toBe(5)
  })

  stored('permit semaphore', 'one version reads the total that the other stored before closing', async () => {
    const name = newName()
    const reader = await afterClosing((writer) => writer.permitSemaphore(name).set(5))
    expect(await reader.permitSemaphore(name).trySet(9)).toBe(false)
    expect(await reader.permitSemaphore(name).total()).toBe(5)
  })

  stored('permit semaphore', "one version grants as many permits as the other's option", async () => {
    const name = newName()
    const reader = await afterClosing((writer) => writer.permitSemaphore(name, { permits: 3 }).using(() => 0))
    const semaphore = reader.permitSemaphore(name, { permits: 3 })
    expect((await semaphore.acquire(3, HELD)).ids).toHaveLength(3)
    expect([await semaphore.tryAcquire(), await semaphore.total()]).toEqual([null, 3])
  })

  stored('permits option', "one version's option replaces the other's, unless that has a cap", async () => {
    const [name, capped] = [newName(), newName()]
    const reader = await afterClosing(async (writer) => {
      await use(writer, name, 3)
      for (const permits of [3, 2]) await use(writer, capped, permits)
    })
    const totals = [await use(reader, name, 5), await use(reader, capped, 5), await use(reader, capped, 1)]
    expect(totals).toEqual([5, 2, 1])
  })

  for (const method of ['set', 'add'] as const)
    stored('marked total', `one version's ${method}() stands until the other's resetTotal()`, async () => {
      const name = newName()
      const reader = await afterClosing((writer) => writer.permitSemaphore(name)[method](5))
      // Without the mark, the total would follow the option once that has equalled it.
      expect([await use(reader, name, 5), await use(reader, name, 3)]).toEqual([5, 5])
      await reader.permitSemaphore(name).resetTotal()
      expect(await use(await store.holdfast(first), name, 3)).toBe(3)
    })

  if (missing.includes('marked total'))
    stored(
      'permit semaphore',
      'without a mark, a total from set() stands until an option equals it',
      async () => {
        const name = newName()
        const reader = await afterClosing((writer) => writer.permitSemaphore(name).set(7))
        const totals = []
        for (const permits of [4, 9, 7, 9]) totals.push(await use(reader, name, permits))
        expect(totals).toEqual([7, 7, 7, 9])
      },
    )

  stored('count-down latch', 'one version reads the count that the other stored before closing', async () => {
    const name = newName()
    const reader = await afterClosing(async (writer) => {
      await writer.countDownLatch(name).trySetCount(3)
      await writer.countDownLatch(name).countDown()
    })
    expect(await reader.countDownLatch(name).trySetCount(9)).toBe(false)
    expect(await reader.countDownLatch(name).countDown()).toBe(1)
  })

  stored('latch with a TTL', 'outlives its writer, and expires', async () => {
    const [name, lasting] = [newName(), newName()]
    const reader = await afterClosing(async (writer) => {
      await writer.countDownLatch(lasting).trySetCount(3, { ttl: VERY_LONG_MS })
      await writer.countDownLatch(name).trySetCount(3, { ttl: 200 })
    })
    expect(await reader.countDownLatch(lasting).getCount()).toBe(3)
    await expect.poll(() => reader.countDownLatch(name).getCount(), { timeout: 45_000 }).toBe(0)
  })

  stored(
    'watch',
    "a change made while no watch runs is delivered to the other version's next watch",
    async () => {
      assert(store instanceof RedisStore)
      const [name, key] = [newName(), newName()]
      const [mine, theirs] = await both()
      const changes: string[] = []
      const handle = (holdfast: Holdfast, who: string) =>
        holdfast.watch(key, {
          under: holdfast.lock(name),
          onChange: (change) => changes.push(`${who}: ${change.key}`),
        })
      await store.server().send('SET', key, 'one')
      const before = handle(mine, 'first')
      await before.ready
      await before.close()
      await store.server().send('SET', key, 'two')
      const after = handle(theirs, 'second')
      await after.ready
      await expect.poll(() => changes, { timeout: 60_000 }).toEqual([`second: ${key}`])
    },
  )

  stored('guarded value', 'both versions enforce the same high-water mark for tokens', async () => {
    assert(store instanceof RedisStore)
    const key = newName()
    const values = [first, second].map(async ({ RedisGuard }) =>
      new RedisGuard(await store.client()).value(key),
    )
    const [mine, theirs] = await Promise.all(values)
    await mine?.write(5, 'mine')
    expect(await theirs?.read(6)).toBe('mine')
    await expect(mine?.write(5, 'late')).rejects.toMatchObject({ code: 'HOLDFAST_STALE_TOKEN', floor: 6 })
    await theirs?.write(6, 'theirs')
    expect(await mine?.read(7)).toBe('theirs')
  })

  stored('SQL guard', 'one version rejects a token below the one that the other stored', async () => {
    assert(store instanceof ServerStore)
    const [resource, query] = [newName(), await connect(store)]
    const options = { dialect: store.kind === 'mysql' ? 'mysql' : 'postgres' } as const
    const [mine, theirs] = [new first.SqlGuard(options), new second.SqlGuard(options)]
    await query(mine.schema, [])
    await mine.seal(query, resource, 6)
    await expect(theirs.seal(query, resource, 5)).rejects.toMatchObject({
      code: 'HOLDFAST_STALE_TOKEN',
      floor: 6,
    })
  })

  if (store.kind === 'zookeeper')
    stored('sweep schedule', 'one version reads when the other has planned the next sweep', async () => {
      const [mine, theirs] = await both()
      await mine.lock(newName()).requestRelease()
      const readDueMs = async (): Promise<number> => {
        const operation = { op: 'record.inspect', name: 'holdfast_request:sweep' } as const
        const reply = await engineOf(theirs).execute(operation, newDelivery())
        return reply.outcome === 'known' ? Number(reply.text) : 0
      }
      await expect.poll(readDueMs, { timeout: 45_000 }).toBeGreaterThan(Date.now())
    })

  // A waiter keeps a reservation or a pause for only a few seconds, so these tests store long ones, with each
  // version's own commands and engine.
  stored('reservation', "holds back the other version's callers", async () => {
    const name = newName()
    const [mine, theirs] = await both()
    const semaphore = theirs.permitSemaphore(name, { permits: 3 })
    await semaphore.acquire()
    expect(await send(mine, newReservation(mine, name, 'semaphore'))).toBe('ours')
    expect([await semaphore.available(), await semaphore.tryAcquire()]).toEqual([2, null])
  })

  stored('pause', "does not hold back the other version's callers", async () => {
    const name = newName()
    const [mine, theirs] = await both()
    const semaphore = theirs.permitSemaphore(name, { permits: 3 })
    const { pauseAfter } = await writing.loadModel()
    expect(await send(mine, pauseAfter(newReservation(mine, name, 'semaphore'), VERY_LONG_MS))).toBe('ours')
    await semaphore.acquire()
    expect(await semaphore.tryAcquire()).not.toBeNull()
  })

  // ZooKeeper serves the waiters of a lock in order, so only its semaphores have reservations.
  const families =
    store.kind === 'zookeeper' ? (['semaphore'] as const) : (['semaphore', 'read-write'] as const)
  for (const family of families)
    stored('pause', `on a ${family}, binds only later waiters of the other version`, async () => {
      const [mine, theirs] = await both()
      const [{ pauseAfter }, { pauseCheckFor }] = [await writing.loadModel(), await reading.loadModel()]
      const gaveWay = newReservation(mine, newName(), family)
      const check = (waitedMs: number) => send(theirs, pauseCheckFor({ ...gaveWay, id: 'other:1', waitedMs }))
      expect(await send(mine, pauseAfter(gaveWay, VERY_LONG_MS))).toBe('ours')
      // The pause is twice as long as the hold-back, and claims the wait at its end.
      expect(await check(gaveWay.waitedMs + 2 * VERY_LONG_MS)).toBe('theirs')
      expect(await check(gaveWay.waitedMs + 3 * VERY_LONG_MS)).toBe('ours')
    })
}

const fail = (): Promise<never> => Promise.reject(new Error('failed'))

/** Takes a permit with this option, and resolves to the total. */
const use = (holdfast: Holdfast, name: string, permits: number): Promise<number> =>
  holdfast.permitSemaphore(name, { permits }).using(() => holdfast.permitSemaphore(name).total())

function newReservation(holdfast: Holdfast, name: string, family: ReservationSet['family']): ReservationSet {
  const terms = { id: 'waiter:1', waitedMs: VERY_LONG_MS, permits: 3, ttlMs: VERY_LONG_MS }
  return { op: 'reservation.set', family, name: internalsOf(holdfast, name).target.name, ...terms }
}

async function send(holdfast: Holdfast, operation: ReservationSet): Promise<string> {
  return (await engineOf(holdfast).execute(operation, newDelivery())).outcome
}

/** Opens an application connection to the database, closed when the test ends. */
async function connect({ kind, url }: ServerStore): Promise<SqlQuery> {
  if (kind === 'mysql') {
    const connection = await createConnection(url)
    onTestFinished(() => connection.end())
    return (text, values) => connection.query(text, values)
  }
  const client = new pg.Client(url)
  await client.connect()
  onTestFinished(() => client.end())
  return (text, values) => client.query(text, values)
}
