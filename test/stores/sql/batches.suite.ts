/** Tests the cost of batched operations, and that one operation cannot fail or delay the others. */
import { describe, expect, test } from 'vitest'
import { abandon, newDelivery, type Engine } from '../../../src/engine/engine.ts'
import type { Operation } from '../../../src/engine/operations.ts'
import { reservationIdOf, rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import type { Holdfast } from '../../../src/index.ts'
import { recordEvents } from '../../faults/databases/events.ts'
import { openFixtureForEachTest } from '../../faults/databases/each-test.ts'
import type { DatabaseProfile, DatabaseFixture } from '../../faults/databases/fixture.ts'
import { eventually } from '../../support/eventually.ts'
import { isSweep } from './sweeps.ts'

const HOUR_MS = 3_600_000
const LONG_TIMEOUTS = { commandTimeout: 30_000, lockWatchdogTimeout: HOUR_MS }

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i))
const acquire = (name: string, owner = 'me') =>
  ({ op: 'lock.acquire', name, owner, count: 1, leaseMs: HOUR_MS }) as const
const release = (name: string, owner = 'me') =>
  ({ op: 'lock.release', name, owner, keepMs: 0, tombstoneMs: 0 }) as const
const read = (name: string, owner: string) =>
  ({ op: 'read.acquire', name, owner, writer: '', count: 1, leaseMs: HOUR_MS }) as const
const executeAll = (engine: Engine, operations: readonly Operation[]) =>
  Promise.all(operations.map((operation) => engine.execute(operation, newDelivery())))

export function batchesOn(brand: DatabaseProfile): void {
  let fixture: DatabaseFixture
  openFixtureForEachTest(brand, (opened) => (fixture = opened))

  /** Opens an engine through a proxy, with a function that counts the statements that some work sends. */
  async function openMetered() {
    const { cable, url } = await fixture.cable()
    const { holdfast, engine } = fixture.engine(url, { ...LONG_TIMEOUTS, connections: 1 })
    await holdfast.lock('warm').isLocked()
    const statements = async (work: () => Promise<unknown>) => {
      const before = cable.sent.length
      await work()
      return cable.sent.slice(before).filter((text) => !isSweep(text)).length
    }
    return { cable, holdfast, engine, statements }
  }

  /** Locks rows as `confirm` does. Resolves to a function that commits. */
  async function lockRows(...names: string[]) {
    const session = await fixture.connection()
    await session.query('BEGIN')
    for (const name of names)
      await session.query(`SELECT 1 FROM holdfast_locks ${fixture.where(name)} FOR UPDATE`)
    return () => session.query('COMMIT')
  }

  describe(`on ${brand.name}`, () => {
    test('concurrent acquires of different locks are batched into one statement, and so are their releases', async () => {
      const { engine, statements } = await openMetered()
      const names = times(50, (i) => `shared ${i}`)
      const [grants, releases] = [names.map((name) => acquire(name)), names.map((name) => release(name))]
      for (const operations of [grants, releases]) await executeAll(engine, operations)
      expect(await statements(() => executeAll(engine, grants))).toBe(1)
      expect(await statements(() => executeAll(engine, releases))).toBe(1)
    })

    test.each([
      ['read.renew', (holdfast: Holdfast, name: string) => holdfast.readWriteLock(name).read.acquire()],
      [
        'permits.renew',
        (holdfast: Holdfast, name: string) => holdfast.permitSemaphore(name, { permits: 1 }).acquire(),
      ],
    ] as const)('the %s operation renews 50 leases with one read and one write', async (op, take) => {
      const { holdfast, engine, statements } = await openMetered()
      const leases = await Promise.all(times(50, (i) => take(holdfast, `${op} ${i}`)))
      const holds = leases.map(({ lock: name, owner }) => ({ name, owner }))
      const renew = async () =>
        expect(await executeAll(engine, [{ op, holds, ttlMs: 2 * HOUR_MS }])).toEqual([
          { results: holds.map(() => 'renewed') },
        ])
      expect(await statements(renew)).toBe(2)
    })

    test.each([
      ['readers', (holdfast: Holdfast, name: string) => holdfast.readWriteLock(name).read],
      ['permits', (holdfast: Holdfast, name: string) => holdfast.permitSemaphore(name, { permits: 1_000 })],
    ])(
      'network traffic per holder grows less than threefold from 100 to 1,000 %s on one name',
      async (what, of) => {
        const { cable, holdfast } = await openMetered()
        const bytesEach = async (count: number) => {
          const before = cable.bytes
          const object = of(holdfast, `${count} ${what}`)
          const leases = await Promise.all(times(count, () => object.acquire()))
          expect(new Set(await Promise.all(leases.map((lease) => lease.release())))).toEqual(
            new Set(['released']),
          )
          return (cable.bytes - before) / count
        }
        const few = await bytesEach(100)
        expect(await bytesEach(1_000)).toBeLessThan(3 * few)
      },
    )

    test('a large row is not fetched from the database again if it has not changed', async () => {
      const { cable, engine } = await openMetered()
      await executeAll(
        engine,
        times(200, (i) => read('large', `reader ${i}`)),
      )
      const size = (await fixture.row('large'))?.doc.length ?? 0
      const before = cable.bytes
      const inspected = await engine.execute({ op: 'read.inspect', name: 'large' }, newDelivery())
      expect(inspected.outcome === 'held' && inspected.holders.size).toBe(200)
      expect(cable.bytes - before).toBeLessThan(size / 4)
    })

    test('one semaphore can have more than 10,000 permits in use', async () => {
      const { engine } = fixture.engine(undefined, LONG_TIMEOUTS)
      const name = 'full'
      const take = (owner: string) =>
        ({ op: 'permits.acquire', name, owner, leaseMs: HOUR_MS, total: 20_000 }) as const
      const owners = times(10, (call) => times(1_000, (i) => `${call}-${i}`).join())
      const operations = [...owners.map(take), take('one more'), { op: 'permits.count', name } as const]
      const results = await Promise.allSettled(
        operations.map((operation) => engine.execute(operation, newDelivery())),
      )
      expect(results.slice(-2)).toMatchObject([
        { value: { outcome: 'granted' } },
        { value: { acquired: 10_001 } },
      ])
    })

    test('the rest of a batch succeeds when the database refuses one row', async () => {
      await fixture.query("ALTER TABLE holdfast_locks ADD CONSTRAINT picky CHECK (name <> 'picky 3')")
      const { engine } = fixture.engine()
      const deliveries = times(8, newDelivery)
      const results = await Promise.allSettled(
        deliveries.map((delivery, i) => engine.execute(acquire(`picky ${i}`), delivery)),
      )
      await fixture.query('ALTER TABLE holdfast_locks DROP CONSTRAINT picky')
      expect(results.map(({ status }) => status)).toEqual(
        times(8, (i) => (i === 3 ? 'rejected' : 'fulfilled')),
      )
      expect(results[3]).toMatchObject({ reason: { kind: 'refused', outcome: 'not-applied' } })
      expect(deliveries.map(({ sends }) => sends)).toEqual(times(8, (i) => (i === 3 ? 0 : 1)))
    })

    test('a row that another transaction has locked does not delay the other operations in a batch', async () => {
      const { engine } = fixture.engine(undefined, { ...LONG_TIMEOUTS, connections: 1 })
      const names = times(20, (i) => `stalled ${i}`)
      await executeAll(
        engine,
        names.flatMap((name) => [acquire(name), release(name)]),
      )
      const [locked, free] = [names.filter((_, i) => i % 2 === 0), names.filter((_, i) => i % 2 === 1)]
      const commit = await lockRows(...locked)
      const deliveries = locked.map(() => newDelivery())
      let failed = 0
      const blocked = locked.map((name, i) =>
        engine.execute(acquire(name), deliveries[i] ?? newDelivery()).finally(() => failed++),
      )
      const outcomes = Promise.allSettled(blocked)
      expect(
        await executeAll(
          engine,
          free.map((name) => acquire(name)),
        ),
      ).toEqual(free.map(() => ({ outcome: 'granted' })))
      expect(failed).toBe(0)
      const reason = {
        kind: 'unavailable',
        outcome: 'not-applied',
        message: expect.stringContaining('locked') as unknown,
      }
      expect(await outcomes).toMatchObject(locked.map(() => ({ reason })))
      expect(deliveries.map(({ sends }) => sends)).toEqual(locked.map(() => 0))
      await commit()
    })

    test.each([
      ['locks', acquire],
      [
        'permits',
        (name: string) => ({ op: 'permits.acquire', name, owner: 'me', leaseMs: HOUR_MS, total: 2 }) as const,
      ],
    ])('an uncommitted insert delays only its own name in a batch of %s', async (kind, take) => {
      const { engine } = fixture.engine(undefined, { ...LONG_TIMEOUTS, connections: 1 })
      const stalled = `uncommitted ${kind}`
      const session = await fixture.connection()
      await session.query('BEGIN')
      await session.query(
        `INSERT INTO holdfast_locks (id, name, version, until_ms, gone_ms, doc) VALUES (${brand.bytes(rowIdOf(stalled))}, '', 1, 0, 0, '')`,
      )
      const order: string[] = []
      const blocked = executeAll(engine, [take(stalled)]).catch((error: unknown) => order.push(String(error)))
      const free = times(30, (i) => take(`${stalled} ${i}`))
      expect(await executeAll(engine, free)).toMatchObject(free.map(() => ({ outcome: 'granted' })))
      order.push('granted')
      await blocked
      expect(order).toEqual(['granted', expect.stringContaining('keeps the row in the lock table locked')])
      await session.query('ROLLBACK')
      expect(await executeAll(engine, [take(stalled)])).toMatchObject([{ outcome: 'granted' }])
    })

    if (brand.name === 'PostgreSQL')
      test('the retries of a stalled insert reuse its prepared statement, on real time', async () => {
        const { cable, engine } = await openMetered()
        const session = await fixture.connection()
        await session.query('BEGIN')
        await session.query(
          `INSERT INTO holdfast_locks (id, name, version, until_ms, gone_ms, doc) VALUES (${brand.bytes(rowIdOf('retried'))}, '', 1, 0, 0, '')`,
        )
        const failure = await executeAll(engine, [acquire('retried')]).catch(String)
        await session.query('ROLLBACK')
        expect(failure).toContain('keeps the row in the lock table locked')
        expect(failure).not.toContain('mysqldump')
        const names = [...new Set(cable.sent.join().match(/holdfast_[\da-f]{32}_\d+/g))]
        expect(names.length).toBeGreaterThan(1)
        expect(new Set(names.map((name) => name.replace(/_\d+$/, ''))).size).toBe(names.length)
      })

    if (brand.name === 'MySQL')
      test('a batch that has waited for a locked gap is retried name by name', async () => {
        const { engine } = fixture.engine(undefined, LONG_TIMEOUTS)
        const prefix = rowIdOf('in the gap').slice(0, -4)
        for (const end of ['0000', 'ffff'])
          await fixture.query(
            `INSERT INTO holdfast_locks VALUES (${brand.bytes(prefix + end)}, '', 1, 0, 0, '')`,
          )
        const lockWaits = () =>
          fixture.queryNumber(
            "SELECT count FROM information_schema.innodb_metrics WHERE name = 'lock_timeouts'",
          )
        const before = await lockWaits()
        const session = await fixture.connection()
        await session.query('BEGIN')
        await session.query(`SELECT 1 FROM holdfast_locks ${fixture.where('in the gap')} FOR UPDATE`)
        const blocked = executeAll(engine, [acquire('in the gap')]).catch(String)
        const free = times(30, (i) => acquire(`outside the gap ${i}`))
        const replies = await executeAll(engine, free).catch(String)
        const waits = (await lockWaits()) - before
        await session.query('ROLLBACK')
        await blocked
        expect(replies).toMatchObject(free.map(() => ({ outcome: 'granted' })))
        // The batch waits twice, and the blocked name alone up to three times. Halving 31 names takes six waits.
        expect(waits).toBeLessThan(6)
      })

    test('identifies the table while another instance is still inserting its id', async () => {
      const { cable, engine } = await openMetered()
      const id = brand.bytes('0'.repeat(64))
      const session = await fixture.connection()
      await session.query(`DELETE FROM holdfast_locks WHERE id = ${id}`)
      await session.query('BEGIN')
      await session.query(
        `INSERT INTO holdfast_locks (id, name, version, until_ms, gone_ms, doc) VALUES (${id}, 'holdfast', 1, 0, 0, 'theirs')`,
      )
      const sentBefore = cable.sent.length
      const replies = executeAll(engine, [{ op: 'server.identify', name: 'any' }])
      await Promise.race([
        replies,
        eventually(() => cable.sent.length - sentBefore > 6, 'the insert has failed and is repeated'),
      ]).finally(() => session.query('COMMIT'))
      expect(await replies).toMatchObject([{ runId: 'theirs' }])
    })

    test.each(['new', 'used'])(
      'a multi-lock writes no row if its %s name is taken after the read',
      async (kind) => {
        const { cable, engine } = await openMetered()
        const rival = fixture.engine().engine
        const names = ['contested', 'new', 'used'].map((name) => `${name} beside ${kind}`)
        const [contested = '', fresh = '', used = ''] = names
        for (const name of kind === 'used' ? [contested, used] : [used])
          await executeAll(rival, [acquire(name), release(name)])
        const reply = cable.holdReply(/./s)
        const attempt = executeAll(engine, [{ op: 'multi.acquire', names, owner: 'me', leaseMs: HOUR_MS }])
        await reply.reached
        await executeAll(rival, [acquire(contested, 'rival')])
        reply.release()
        expect(await attempt).toMatchObject([{ outcome: 'busy', holder: 'rival' }])
        expect([await fixture.row(fresh), (await fixture.row(used))?.doc]).toEqual([undefined, ''])
      },
    )

    test("a reader granted without a read is stored with the database's time", async () => {
      const { engine, statements } = await openMetered()
      expect(await statements(() => executeAll(engine, [read('timed', 'me')]))).toBe(1)
      const { doc = '', untilMs, goneMs } = (await fixture.row('timed')) ?? {}
      expect(JSON.parse(doc)).toEqual({ r: [['me', 1]], h: [['me:rwlock_timeout:1', untilMs]] })
      expect(goneMs).toBe(untilMs)
      expect(await executeAll(engine, [{ op: 'read.inspect', name: 'timed' }])).toMatchObject([
        { ttlMs: expect.closeTo(HOUR_MS, -5) as unknown },
      ])
    })

    test('a reservation blocks a grant without a read, also on a name that has no row', async () => {
      const { engine } = await openMetered()
      const permit = (owner: string) =>
        ({ op: 'permits.acquire', name: 'kept permit', owner, leaseMs: HOUR_MS, total: 1 }) as const
      await executeAll(engine, [permit('first')])
      await executeAll(engine, [{ ...release('kept permit', 'first'), op: 'permits.release' }])
      const attempts = [acquire('kept lock'), read('kept read', 'me'), permit('me')]
      const reservation = {
        op: 'reservation.set',
        family: 'lock',
        id: 'far',
        waitedMs: HOUR_MS,
        permits: 2,
        ttlMs: HOUR_MS,
      } as const
      await executeAll(
        fixture.engine().engine,
        attempts.map(({ name }) => ({ ...reservation, name })),
      )
      const waiting = attempts.map((attempt) => ({ ...attempt, waitedMs: 0 }))
      // One name's reservation can refuse a whole batch, which would hide a missing check of another. So each grant is
      // first tried alone.
      for (const batch of [...waiting.map((attempt) => [attempt]), waiting])
        expect(await executeAll(engine, batch)).toEqual(batch.map(() => ({ outcome: 'reserved' })))
    })

    test('an acquire reports that another session has locked the whole table, on real time', async () => {
      const settings = brand.name === 'PostgreSQL' ? { options: '-c lock_timeout=1000' } : {}
      const lock = fixture
        .holdfast({ commandTimeout: 30_000, unavailableAfter: 0 }, undefined, settings)
        .fencedLock('table')
      await lock.isLocked()
      const session = await fixture.connection()
      await session.query(
        brand.name === 'PostgreSQL' ? 'BEGIN; LOCK holdfast_locks' : 'LOCK TABLES holdfast_locks WRITE',
      )
      await expect(lock.acquire().finally(() => session.end())).rejects.toThrow('whole lock table locked')
    })

    test('a renewal passes the batches that wait for a connection', async () => {
      const { engine } = await openMetered()
      await executeAll(engine, [acquire('urgent')])
      const burst = executeAll(
        engine,
        times(500, (i) => acquire(`burst ${i}`)),
      )
      const renewal = executeAll(engine, [
        { op: 'lock.renew', holds: [{ name: 'urgent', owner: 'me' }], ttlMs: HOUR_MS },
      ])
      expect(await Promise.race([burst, renewal])).toEqual([{ results: ['renewed'] }])
      await burst
    })

    test("a renewal is sent before the application's next step, even if another call waits for that turn", async () => {
      const { engine } = await openMetered()
      await executeAll(engine, [acquire('stepping')])
      const delivery = newDelivery()
      const sendsAtNextStep = new Promise((resolve) => setImmediate(() => resolve(delivery.sends)))
      await Promise.all([
        executeAll(engine, [acquire('beside it')]),
        engine.execute(
          { op: 'lock.renew', holds: [{ name: 'stepping', owner: 'me' }], ttlMs: HOUR_MS },
          delivery,
        ),
      ])
      expect(await sendsAtNextStep).toBe(1)
    })

    test('a renewal that waits for a locked row does not block read-only operations', async () => {
      const { engine } = fixture.engine(undefined, LONG_TIMEOUTS)
      await executeAll(engine, [acquire('confirmed')])
      const commit = await lockRows('confirmed')
      const renewal = executeAll(engine, [
        { op: 'lock.renew', holds: [{ name: 'confirmed', owner: 'me' }], ttlMs: HOUR_MS },
      ])
      expect(await executeAll(engine, [acquire('confirmed', 'other')])).toMatchObject([{ outcome: 'busy' }])
      await commit()
      expect(await renewal).toEqual([{ results: ['renewed'] }])
    })

    test.each([
      ['with no other waiters', 0],
      ['while other callers wait for locked rows', 6],
    ])(
      'a renewal succeeds although back-to-back transactions keep its row locked, %s, on real time',
      async (name, count) => {
        const holdfast = fixture.holdfast(LONG_TIMEOUTS)
        const lease = await holdfast.readWriteLock(name).read.acquire()
        const stalled = times(count, (i) => `${name} ${i}`)
        for (const other of stalled) await holdfast.lock(other).using(() => undefined)
        const commit = await lockRows(...stalled)
        const waiters = stalled.map((other) => holdfast.lock(other).tryAcquire({ waitTime: 60_000 }))
        let renewed = false
        const transactions = times(3, async () => {
          const session = await fixture.connection()
          // The server is set up for the simulator, which lets no statement wait.
          if (brand.name === 'PostgreSQL') await session.query('SET lock_timeout = 0')
          while (!renewed) {
            await session.query('BEGIN')
            await session.query(`SELECT 1 FROM holdfast_locks ${fixture.where(name)} FOR UPDATE`)
            await session.query(brand.name === 'PostgreSQL' ? 'SELECT pg_sleep(0.2)' : 'SELECT sleep(0.2)')
            await session.query('COMMIT')
          }
        })
        await eventually(async () => (await fixture.waitingCount()) > 1, 'the transactions queue for the row')
        await lease.extend(2 * HOUR_MS).finally(() => (renewed = true))
        await commit()
        await Promise.all([...transactions, ...waiters])
      },
    )

    test('a batched renewal skips a row that another transaction has locked, and the watchdog renews that row later', async () => {
      const { holdfast, engine } = fixture.engine(undefined, {
        commandTimeout: 30_000,
        lockWatchdogTimeout: 9_000,
      })
      const names = times(5, (i) => `deferred ${i}`)
      const leases = await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
      const [locked, free] = ['deferred 0', 'deferred 1']
      const isRenewed = async (name: string) => {
        const before = (await fixture.row(name))?.untilMs ?? 0
        return async () => ((await fixture.row(name))?.untilMs ?? 0) > before
      }
      const commit = await lockRows(locked)
      const holds = leases.map(({ lock: name, owner }) => ({ name, owner }))
      expect(await executeAll(engine, [{ op: 'lock.renew', holds, ttlMs: 1 }])).toEqual([
        { results: names.map((name) => (name === locked ? 'deferred' : 'renewed')) },
      ])
      const failures = recordEvents('holdfast:renew:failed')
      const lockedIsRenewed = await isRenewed(locked)
      await eventually(await isRenewed(free), 'the watchdog has renewed the others')
      await commit()
      await eventually(lockedIsRenewed, 'the watchdog has renewed the previously locked row')
      expect(failures.filter(({ lock }) => lock !== locked)).toEqual([])
      expect(await Promise.all(leases.map((lease) => lease.release()))).toEqual(names.map(() => 'released'))
    })

    test('an operation is not written if its caller gives up while the batch is waiting for a connection', async () => {
      const { cable, engine } = await openMetered()
      const reply = cable.holdReply(/./s)
      const [kept, dropped] = [newDelivery(), newDelivery()]
      // The two readers queue up behind this read, and so share one write.
      const inspection = executeAll(engine, [{ op: 'read.inspect', name: 'crowd' }])
      const results = Promise.allSettled([
        engine.execute(read('crowd', 'kept'), kept),
        engine.execute(read('crowd', 'dropped'), dropped),
      ])
      await reply.reached
      const decided = cable.holdReply(/./s)
      reply.release()
      await decided.reached
      // A listing takes the only connection as soon as the readers' row has been read.
      const occupied = cable.holdReply(/./s)
      const listing = engine.scanNames('none')[Symbol.asyncIterator]().next()
      decided.release()
      await occupied.reached
      await new Promise((resolve) => setImmediate(resolve))
      abandon(dropped)
      occupied.release()
      expect(await results).toMatchObject([
        { value: { outcome: 'granted' } },
        { reason: { kind: 'abandoned' } },
      ])
      expect([kept.sends, dropped.sends]).toEqual([1, 0])
      expect((await fixture.row('crowd'))?.doc).not.toContain('dropped')
      await Promise.all([inspection, listing])
    })

    test.each<[string, (name: string) => Operation, ((name: string) => Operation)?]>([
      ['an acquire', acquire],
      ["a reader's acquire", (name) => read(name, 'me')],
      ['a release', release, acquire],
      [
        'a renewal',
        (name) => ({ op: 'lock.renew', holds: [{ name, owner: 'me' }], ttlMs: 2 * HOUR_MS }),
        acquire,
      ],
    ])(
      '%s is not written if its caller gives up while a batch with other names is waiting for a connection',
      async (title, operation, setUp) => {
        const { cable, engine } = await openMetered()
        const [kept, dropped] = [`${title} kept`, `${title} dropped`]
        if (setUp) await executeAll(engine, [setUp(kept), setUp(dropped)])
        const [keptRow, droppedRow] = [await fixture.row(kept), await fixture.row(dropped)]
        // A listing takes the only connection without the batcher's knowledge.
        const occupied = cable.holdReply(/./s)
        const listing = engine.scanNames('none')[Symbol.asyncIterator]().next()
        await occupied.reached
        const delivery = newDelivery()
        const results = Promise.allSettled([
          engine.execute(operation(kept), newDelivery()),
          engine.execute(operation(dropped), delivery),
        ])
        // This round trip lets the batcher dispatch.
        await fixture.row(kept)
        await new Promise((resolve) => setImmediate(resolve))
        abandon(delivery)
        expect(delivery.sends).toBe(0)
        occupied.release()
        await Promise.all([results, listing])
        expect(await fixture.row(dropped)).toEqual(droppedRow)
        expect(await fixture.row(kept)).not.toEqual(keptRow)
      },
    )

    test.each<[string, (name: string) => Operation, ((name: string) => Operation)?]>([
      ['an acquire', acquire],
      ['a renewal', (name) => ({ op: 'lock.renew', holds: [{ name, owner: 'me' }], ttlMs: 1_000 }), acquire],
      ['a count-down', (name) => ({ op: 'latch.countDown', name, request: 'r', requestMs: HOUR_MS })],
    ])(
      'repeating %s rewrites the unchanged row, so that the commit waits for a synchronous standby',
      async (name, repeat, first = repeat) => {
        await executeAll(fixture.engine().engine, [first(name)])
        await fixture.query(`UPDATE holdfast_locks SET until_ms = until_ms * 2 ${fixture.where(name)}`)
        const before = await fixture.row(name)
        await executeAll(fixture.engine().engine, [repeat(name)])
        const after = await fixture.row(name)
        expect(after).toMatchObject({ doc: before?.doc, untilMs: before?.untilMs })
        expect(after?.version).not.toBe(before?.version)
      },
    )

    test('the operations of a batch count as sent if the connection breaks before its reply', async () => {
      const { cable, engine } = await openMetered()
      await executeAll(engine, [acquire('prepared 0'), acquire('prepared 1')])
      // PostgreSQL receives only the parameters of a prepared statement.
      const reply = cable.holdReply(/insert|cut 0/i)
      const deliveries = times(2, newDelivery)
      const results = Promise.allSettled(
        deliveries.map((delivery, i) => engine.execute(acquire(`cut ${i}`), delivery)),
      )
      await reply.reached
      cable.cutClients()
      expect(await results).toMatchObject(times(2, () => ({ reason: { outcome: 'unknown' } })))
      expect(deliveries.map(({ sends }) => sends)).toEqual([1, 1])
    })

    test('a write lease of the maximum length is not shortened by a nested read', async () => {
      const lock = fixture.holdfast().readWriteLock('longest')
      const lease = await lock.write.acquire({ leaseTime: Number.MAX_SAFE_INTEGER })
      await lease.run(() => lock.read.using(() => undefined))
      expect((await fixture.row('longest'))?.untilMs).toBe(Number.MAX_SAFE_INTEGER - 1)
    })

    test("a waiter's reservation is stored and blocks new callers even if the lock's row was locked", async () => {
      const { engine } = fixture.engine()
      const name = 'reserved'
      const reserve = (ttlMs: number) =>
        executeAll(engine, [
          { op: 'reservation.set', family: 'lock', name, id: 'far', waitedMs: 2_000, permits: 1, ttlMs },
        ])
      await executeAll(engine, [acquire(name), release(name)])
      const before = await fixture.row(name)
      const commit = await lockRows(name)
      expect(await reserve(HOUR_MS)).toEqual([{ outcome: 'ours' }])
      await commit()
      expect(await fixture.row(name)).toEqual(before)
      const companion = `SELECT until_ms FROM holdfast_locks WHERE id = ${brand.bytes(reservationIdOf(rowIdOf(name)))}`
      expect(await fixture.queryNumber(companion)).toBe(0)
      const newcomer = { ...acquire(name), waitedMs: 0 }
      expect(await executeAll(engine, [newcomer])).toEqual([{ outcome: 'reserved' }])
      await reserve(0)
      expect(await executeAll(engine, [newcomer])).toEqual([{ outcome: 'granted' }])
    })
  })
}
