/** Fault S31: `lease.confirm` protects data in the same database from a holder that has lost its lock. */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { Pool } from 'mysql2'
import type pg from 'pg'
import { afterEach, describe, expect, onTestFinished, test } from 'vitest'
import {
  createHoldfast,
  SqlGuard,
  type Holdfast,
  type HoldfastOptions,
  type Lease,
  type LeaseLostError,
  type MultiLease,
} from '../../../src/index.ts'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import { POOLS, type OpenPool } from '../../contract/sql-contracts.ts'
import { Gate, TrackedPromise } from '../../contract/concurrency.ts'
import { openFixtureForEachTest } from '../../faults/databases/each-test.ts'
import type { DatabaseFixture, DatabaseProfile } from '../../faults/databases/fixture.ts'
import { startTcpProxy } from '../../support/databases/tcp-proxy.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { MYSQL_SHAPES, POSTGRES_SHAPES, type ConnectShaped } from './client-shapes.ts'
import { eventuallySlow } from '../../support/eventually.ts'
import { readPage } from '../../support/manual.ts'
import { collectWarnings } from './warnings.ts'
import { oneAtATime } from '../../support/databases/one-at-a-time.ts'

/** An application connection that runs transactions. */
export interface UserConnection {
  run(text: string): Promise<unknown>
  end(): Promise<unknown>
}

interface ConfirmSuiteOptions {
  readonly pool: keyof typeof POOLS
  readonly connect: (url: string) => Promise<UserConnection>
}

export function confirmSuite(profile: DatabaseProfile, { pool, connect }: ConfirmSuiteOptions): void {
  describe('lease.confirm()', () => {
    let server: DatabaseServer
    let user: UserConnection
    let fixture: DatabaseFixture
    const open: OpenPool = POOLS[pool]
    const shapes = pool === 'pg' ? POSTGRES_SHAPES : MYSQL_SHAPES
    const guard = new SqlGuard({ dialect: pool === 'pg' ? 'postgres' : 'mysql' })
    const inTransaction = (text: string) => user.run(text) as Promise<unknown[]>
    const holdfastOf = (url = server.url, options?: HoldfastOptions): Holdfast => {
      const { pool: settings, end } = open(url)
      fixture.defer(end)
      return fixture.holdfastOn(settings, { identity: undefined, ...options })
    }
    /** Asks the database, because a look at a lease changes what `using()` reports. */
    const waitUntilExpired = async (...names: readonly string[]): Promise<void> => {
      const observer = holdfastOf()
      for (const name of names)
        await eventuallySlow(async () => !(await observer.lock(name).isLocked()), `'${name}' expires`)
    }
    openFixtureForEachTest(profile, async (opened) => {
      fixture = opened
      server = opened.server
      user = await connect(server.url)
      await user.run(guard.schema)
    })
    // This ends an open transaction, which would block the releases when the fixture closes.
    afterEach(() => user.end())

    test('blocks the next holder until the transaction ends, even after the lease expires', async () => {
      const lease = await holdfastOf().lock('a').acquire({ leaseTime: 3_000 })
      await user.run('BEGIN')
      await lease.confirm(inTransaction)
      const next = new TrackedPromise(holdfastOf().lock('a').acquire())
      await sleep(3_600)
      expect(lease.held).toBe(false)
      expect(next.state).toBe('pending')
      await user.run('COMMIT')
      expect((await next.promise).held).toBe(true)
    })

    test('on real time, the steps in docs/reference/stuck.md end a transaction that keeps a row locked', async () => {
      const steps = readPage('docs/reference/stuck.md').block(pool === 'pg' ? 'pg_locks' : 'innodb_trx')
      const [find = '', end = ''] = steps.split(';')
      const host = await fixture.connection()
      const lease = await holdfastOf().lock('silent').acquire()
      await host.query('BEGIN')
      await lease.confirm((text) => host.query(text))
      const sessions = await fixture.query(find)
      expect(sessions).toEqual([
        [expect.anything(), expect.stringMatching(/127.0.0.1|localhost/), expect.anything()],
      ])
      await fixture.query(end.replace(/\d+/, String(sessions[0]?.[0])))
      await lease.release()
      expect((await holdfastOf().lock('silent').acquire()).held).toBe(true)
    })

    test('delays a detach until the transaction ends, and then confirms the adopted lease', async () => {
      const lease = await holdfastOf().lock('detached').acquire()
      await user.run('BEGIN')
      await lease.confirm(inTransaction)
      const ticket = new TrackedPromise(lease.detach({ leaseTime: 60_000 }))
      await Promise.race([sleep(300), ticket.promise])
      expect(ticket.state).toBe('pending')
      await user.run('COMMIT')
      const adopted = await holdfastOf().adopt(await ticket.promise)
      await user.run('BEGIN')
      await expect(lease.confirm(inTransaction)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
      await adopted?.confirm(inTransaction)
      expect(adopted?.held).toBe(true)
    })

    test.each(['lock', 'fencedLock', 'fairLock', 'mutex'] as const)(
      'makes tryAcquire() on a %s return null while the transaction is open',
      async (type) => {
        const lease = await holdfastOf()[type](type).acquire()
        await user.run('BEGIN')
        await lease.confirm(inTransaction)
        const trying = holdfastOf()[type](type).tryAcquire()
        expect(await trying.finally(() => user.run('COMMIT'))).toBeNull()
        expect(await lease.release()).toBe('released')
      },
    )

    test('works with a client library that parses JSON strings in results', async () => {
      const lease = await holdfastOf().lock('parsed').acquire()
      await user.run('BEGIN')
      const parsing = async (text: string): Promise<unknown[]> =>
        parseJsonStrings(await user.run(text)) as unknown[]
      await lease.confirm(parsing)
      await user.run('COMMIT')
      expect(await lease.release()).toBe('released')
    })

    test('prevents a hand-off to a waiter in the same process until COMMIT', async () => {
      const lock = holdfastOf().lock('b')
      // A hand-off happens only in the first milliseconds after a grant, so a busy machine needs several attempts.
      for (let tries = 1; tries <= 8; tries++) {
        await user.run('BEGIN')
        const first = lock.acquire()
        const next = new TrackedPromise(lock.acquire())
        const lease = await first
        await lease.confirm(inTransaction)
        const released = lease.release()
        await sleep(50)
        expect(next.state).toBe('pending')
        await user.run('COMMIT')
        expect(await released).toBe('released')
        await (await next.promise).release()
      }
    })

    test('lets using() return inside the transaction, and frees the lock after COMMIT', async () => {
      const holdfast = holdfastOf(server.url, { commandTimeout: 1_000 })
      const other = holdfastOf().lock('inside')
      await user.run('BEGIN')
      await holdfast.lock('inside').using({ leaseTime: 3_600_000 }, (lease) => lease.confirm(inTransaction))
      expect(await other.isLocked()).toBe(true)
      await user.run('COMMIT')
      expect((await other.acquire()).held).toBe(true)
    })

    test('rejects a holder that has not yet noticed that another owner took its lock', async () => {
      const lease = await holdfastOf().lock('c').acquire()
      const other = holdfastOf().lock('c')
      await other.forceRelease()
      await other.acquire()
      expect(lease.held).toBe(true)
      await user.run('BEGIN')
      const confirming = lease.confirm(inTransaction)
      await expect(confirming).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      await user.run('ROLLBACK')
      expect(lease.held).toBe(false)
    })

    test('rejects a released lease, even if its owner still has the lock', async () => {
      const lock = holdfastOf().lock('released')
      const lease = await lock.acquire({ within: await lock.acquire() })
      await lease.release()
      await user.run('BEGIN')
      const confirming = lease.confirm(inTransaction).finally(() => user.run('ROLLBACK'))
      await expect(confirming).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
    })

    test('excuses a later expiry in using() only if it cannot have stopped the callback', async () => {
      const holdfast = holdfastOf()
      const options = { leaseTime: 3_000 }
      type Start = (name: string, work: (lease: Lease) => Promise<void>) => Promise<unknown>
      const starts: Record<string, Start> = {
        lock: (name, work) => holdfast.lock(name).using(options, work),
        multi: (name, work) =>
          holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name} 2`)]).using(options, work),
        flight: (name, work) => holdfast.singleFlight(name, { ...options, check: () => undefined }, work),
      }
      type Look = (lease: Lease) => unknown
      const nothing: Look = () => undefined
      const lastMember = (lease: Lease | MultiLease) => ('leases' in lease ? lease.leases.at(-1) : lease)
      const cases: readonly [before: Look, after: Look, outcome: string][] = [
        [nothing, nothing, 'resolved'],
        [({ held }) => held, nothing, 'resolved'],
        [({ signal }) => signal, nothing, 'expired'],
        [nothing, ({ signal }) => signal, 'expired'],
        [nothing, ({ held }) => held, 'expired'],
        [nothing, (lease) => lastMember(lease)?.held, 'expired'],
        [nothing, (lease) => lease.confirm(inTransaction).catch(() => undefined), 'expired'],
      ]
      const calls: Promise<string>[] = []
      const names: string[] = []
      const expired = new Gate()
      for (const [kind, start] of Object.entries(starts))
        for (const [i, [before, after]] of cases.entries()) {
          const committed = new Gate()
          const name = `${kind} ${String(i)}`
          names.push(name, `${name} 2`)
          const call = start(name, async (lease) => {
            before(lease)
            await user.run('BEGIN')
            await lease.confirm(inTransaction)
            await user.run('COMMIT')
            committed.open()
            await expired.opened
            await after(lease)
          })
          calls.push(
            call.then(
              () => 'resolved',
              (error: unknown) => (error as LeaseLostError).reason,
            ),
          )
          await Promise.race([committed.opened, call])
        }
      await waitUntilExpired(...names).finally(() => expired.open())
      const outcomes = cases.map(([, , outcome]) => outcome)
      expect(await Promise.all(calls)).toEqual(Object.keys(starts).flatMap(() => outcomes))
    })

    test('excuses a later expiry in using() only if its last call succeeded', async () => {
      const work = holdfastOf()
        .lock('twice')
        .using({ leaseTime: 3_000 }, async (lease) => {
          await user.run('BEGIN')
          await lease.confirm(inTransaction)
          await user.run('COMMIT')
          await expect(lease.confirm(inTransaction)).rejects.toThrow(/transaction/)
          await waitUntilExpired('twice')
        })
      await expect(work).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired' })
    })

    test('excuses no later expiry of a multi-lock that has a member on the memory store', async () => {
      await using memory = createHoldfast('memory:')
      const holdfast = holdfastOf()
      const work = holdfast
        .multiLock([holdfast.lock('mixed'), memory.lock('unprotected')])
        .using({ leaseTime: 3_000 }, async (lease) => {
          await user.run('BEGIN')
          await lease.confirm(inTransaction)
          await user.run('COMMIT')
          await waitUntilExpired('mixed')
        })
      await expect(work).rejects.toMatchObject({ reason: 'expired' })
    })

    test('sees no change to the row of a fixed lease, whose checks only read it', async () => {
      const { cable, url } = await fixture.cable()
      const lease = await holdfastOf(url, { lockWatchdogTimeout: 1_500 })
        .lock('checked')
        .acquire({ leaseTime: 600_000 })
      const rowVersion = () => fixture.query("SELECT version FROM holdfast_locks WHERE name = 'checked'")
      const checkCount = () => cable.sent.filter((text) => text.includes(rowIdOf('checked'))).length
      // The second check shows that the first has had a whole period to take effect.
      const waitForTwoChecks = (): Promise<void> => {
        const earlier = checkCount()
        return eventuallySlow(async () => checkCount() >= earlier + 2, 'the lease is checked twice')
      }
      const before = await rowVersion()
      await user.run('BEGIN')
      await lease.confirm(inTransaction)
      await waitForTwoChecks()
      await user.run('COMMIT')
      await waitForTwoChecks()
      expect(await rowVersion()).toEqual(before)
      expect(lease.held).toBe(true)
    })

    test('rejects outside a transaction', async () => {
      const lease = await holdfastOf().lock('d').acquire()
      const confirming = lease.confirm(inTransaction)
      await expect(confirming).rejects.toThrow(/here no transaction is open/)
      await lease.release()
    })

    test('rejects immediately when the query function uses a pool instead of a transaction', async () => {
      const lease = await holdfastOf().readWriteLock('pooled').read.acquire()
      const userPool = open(server.url)
      onTestFinished(async () => {
        await userPool.end()
      })
      const shared = userPool.pool as pg.Pool | Pool
      const query = (text: string) =>
        'promise' in shared ? shared.promise().query(text) : shared.query(text)
      await user.run('BEGIN')
      await lease.confirm(inTransaction)
      for (const callers of [1, 30]) {
        const calls = Array.from({ length: callers }, () => lease.confirm(query).catch(String))
        for (const outcome of await Promise.all(calls)) expect(outcome).toMatch(/no transaction is open/)
      }
    })

    test('can run concurrently for several leases in one transaction, and so can SqlGuard.check()', async () => {
      const holdfast = holdfastOf()
      const leases = await Promise.all(['x', 'y', 'z'].map((name) => holdfast.lock(name).acquire()))
      const connection = await (Object.values(shapes)[0] as ConnectShaped)(server.url)
      onTestFinished(async () => {
        await connection.end()
      })
      const query = oneAtATime(connection.query)
      await query('BEGIN', [])
      await Promise.all(leases.map((lease) => lease.confirm(query)))
      await Promise.all(leases.map(({ lock }) => guard.check(query, lock, 1)))
      await query('ROLLBACK', [])
    })

    test.each(Object.entries(shapes))(
      'works with %s, as does SqlGuard, on real time',
      async (name, connectShaped) => {
        const { query, end } = await connectShaped(server.url)
        onTestFinished(async () => {
          await end()
        })
        const holdfast = holdfastOf()
        const permit = await holdfast.permitSemaphore(name, { permits: 2 }).acquire()
        const lost = await holdfast.lock(`${name} lost`).acquire()
        await holdfastOf().lock(lost.lock).forceRelease()
        await expect(permit.confirm(query)).rejects.toThrow(/no transaction is open/)
        await expect(guard.check(query, name, 5)).rejects.toThrow(/no transaction is open/)
        await query('BEGIN', [])
        await permit.confirm(query)
        await expect(lost.confirm(query)).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
        await guard.check(query, name, 5)
        await expect(guard.check(query, name, 4)).rejects.toMatchObject({ floor: 5 })
        await query('COMMIT', [])
      },
    )

    test("rejects a lease that has expired by the database's clock, even if the client returns rows in another format, on real time", async () => {
      const lease = await holdfastOf().lock('expired').acquire()
      await user.run("UPDATE holdfast_locks SET until_ms = 1 WHERE name = 'expired'")
      const { query, end } = await (Object.values(shapes)[1] as ConnectShaped)(server.url)
      onTestFinished(async () => {
        await end()
      })
      await query('BEGIN', [])
      await expect(lease.confirm(query)).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
      await query('ROLLBACK', [])
    })

    test('rejects but keeps the lease if the query function returns no rows', async () => {
      const lease = await holdfastOf().lock('e').acquire()
      const emptyQuery = () => Promise.resolve([])
      await expect(lease.confirm(emptyQuery)).rejects.toThrow(/on the database that has the locks/)
      expect(lease.held).toBe(true)
      expect(await lease.release()).toBe('released')
    })

    test("does not use Holdfast's own connections, whether the lease is held or lost", async () => {
      using cable = await startTcpProxy(server.port)
      const url = server.url.replace(String(server.port), String(cable.port))
      const holdfast = holdfastOf(url)
      const [held, lost] = [await holdfast.lock('f').acquire(), await holdfast.lock('g').acquire()]
      await user.run("DELETE FROM holdfast_locks WHERE name = 'g'")
      const stop = cable.holdRequest(/./)
      await user.run('BEGIN')
      await held.confirm(inTransaction)
      await expect(lost.confirm(inTransaction)).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
      await user.run('ROLLBACK')
      stop.release()
      expect(await held.release()).toBe('released')
    })

    test.each(['confirm', 'extend'] as const)(
      'emits no lost-lease warning when %s() already reports the loss by throwing',
      async (method) => {
        const warnings = collectWarnings('HOLDFAST_LEASE_LOST')
        const holdfast = holdfastOf()
        const names = ['single', 'member'].map((name) => `${method} ${name}`)
        const [single = '', member = ''] = names
        const leases = [
          await holdfast.lock(single).acquire(),
          await holdfast.multiLock([holdfast.lock(member), holdfast.lock(`${method} other`)]).acquire(),
        ]
        for (const name of names) await holdfastOf().lock(name).forceRelease()
        await user.run('BEGIN')
        for (const lease of leases) {
          const call = method === 'confirm' ? lease.confirm(inTransaction) : lease.extend(60_000)
          await expect(call).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
        }
        await setImmediate()
        expect(warnings.filter((warning) => warning.includes(method))).toEqual([])
      },
    )
  })
}

function parseJsonStrings(value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith('{') ? (JSON.parse(value) as unknown) : value
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(parseJsonStrings)
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, parseJsonStrings(one)]))
}
