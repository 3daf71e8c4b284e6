/** Faults specific to MySQL and MariaDB. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createConnection } from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import { SqlEngine } from '../../../src/stores/sql/engine.ts'
import { PollingListeners } from '../../../src/stores/sql/notifications/polling-listeners.ts'
import { untilQueueSleeps } from '../../contract/events.ts'
import { eventually } from '../../support/eventually.ts'
import { recordEvents } from './events.ts'
import { CriticalSection } from './critical-section.ts'
import { type DatabaseProfile, openFixture, type DatabaseFixture } from './fixture.ts'

/** Daylight saving time ends in this zone on 25 October 2026 at 01:00 UTC. */
const BERLIN = 'CET-1CEST,M3.5.0,M10.5.0/3'

/** Declares the InnoDB tests for one database. */
export function innodbFaults(profile: DatabaseProfile): void {
  let fixture: DatabaseFixture
  beforeAll(async () => {
    fixture = await openInTimeZone(BERLIN, profile)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  describe(`on ${profile.name}`, () => {
    test('S10: the time read from the server keeps increasing when daylight saving time ends', async () => {
      const times = ['2026-10-25T00:30:00Z', '2026-10-25T01:30:00Z'].map((text) => Date.parse(text))
      const readSql = profile.dialect.read([rowIdOf('first')]).text
      const [seen, local]: [number[], unknown[]] = [[], []]
      for (const ms of times) {
        await fixture.query(`SET timestamp = ${ms / 1_000}`)
        seen.push(await fixture.queryNumber(readSql))
        local.push((await fixture.query("SELECT date_format(now(), '%H:%i')"))[0]?.[0])
      }
      await fixture.query('SET timestamp = DEFAULT')
      expect(seen).toEqual(times)
      expect(local).toEqual(['02:30', '02:30'])
    })

    test('a cached version does not change the column names of a read', async () => {
      const { text } = profile.dialect.read(
        [rowIdOf('a')],
        new Map([[rowIdOf('a'), { version: 1, doc: '' }]]),
      )
      const connection = await createConnection({ uri: fixture.server.url, ...profile.firstLoginOptions })
      fixture.defer(() => connection.end())
      const [, columns] = await connection.query(text)
      expect(columns.map(({ name }) => name)).toContain('doc')
    })

    test.each([
      ['read', [0, 2, 0]],
      ['write', [0, 0, 0]],
    ] as const)(
      'only readers try together, and only at the first wake-up for all: %s',
      async (mode, expected) => {
        const name = `together ${mode}`
        const writing = await fixture.holdfast().readWriteLock(name).write.acquire()
        const lock = fixture.holdfast().readWriteLock(name)[mode]
        using subscribe = vi.spyOn(PollingListeners.prototype, 'add')
        const calls = [lock.using(() => undefined)]
        await untilQueueSleeps({ until: eventually }, name)
        calls.push(...[1, 2].map(() => lock.using({ leaseTime: 77_000 }, () => undefined)))
        const followerAttempts = []
        for (const notification of ['one', 'all', 'all'] as const) {
          using execute = vi.spyOn(SqlEngine.prototype, 'execute')
          subscribe.mock.lastCall?.[1](notification)
          await nextTurn()
          // This reply follows those to the attempts.
          await lock.isLocked()
          await nextTurn()
          followerAttempts.push(
            execute.mock.calls.filter(([op]) => 'leaseMs' in op && op.leaseMs === 77_000).length,
          )
        }
        await writing.release()
        await Promise.all(calls)
        expect(followerAttempts).toEqual(expected)
      },
    )

    test('S14: 12 instances acquiring and releasing one lock cause no deadlock', async ({ signal }) => {
      const before = await fixture.queryNumber(profile.deadlocksQuery)
      const ended = performance.now() + 3_000
      let count = 0
      const turns = Array.from({ length: 12 }, async () => {
        const lock = fixture.holdfast().lock('S14')
        // A slow machine takes longer, instead of testing too few grants. The test's timeout aborts the signal.
        while (performance.now() < ended || count < 50) {
          signal.throwIfAborted()
          const lease = await lock.tryAcquire()
          if (lease !== null) count++
          await lease?.release()
        }
      })
      await Promise.all(turns)
      expect(await fixture.queryNumber(profile.deadlocksQuery)).toBe(before)
    })

    // On MariaDB, NOWAIT applies to the whole statement, which therefore cannot deadlock.
    if (profile.name === 'MySQL')
      test('S15: a multi-lock acquire is retried after a deadlock', async () => {
        const names = ['S15 a', 'S15 b'].sort((one, other) => (rowIdOf(one) < rowIdOf(other) ? -1 : 1))
        const holdfast = fixture.holdfast()
        const locks = names.map((name) => holdfast.lock(name))
        const [first = ''] = names.map(rowIdOf)
        const insert = (id: string) =>
          `INSERT INTO holdfast_locks VALUES (${profile.bytes(id)}, '', 1, 0, 0, '')`
        const refusals = () => fixture.queryNumber(profile.refusalsQuery ?? '')
        const before = await refusals()
        const connection = await fixture.connection()
        await connection.query('BEGIN')
        // InnoDB ends a deadlock by rolling back the transaction that has written less.
        await connection.query('INSERT INTO much SELECT id FROM information_schema.collations')
        // Holdfast waits for no row, only for a gap. This row keeps the first name out of the locked gap.
        await fixture.query(insert(first.slice(0, -4) + 'ffff'))
        await connection.query(`SELECT 1 FROM holdfast_locks ${fixture.where(names[1] ?? '')} FOR UPDATE`)
        const observer = await fixture.connection()
        await observer.query('SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED')
        const acquiring = holdfast.multiLock(locks).acquire()
        const inserted = `SELECT 1 FROM holdfast_locks ${fixture.where(names[0] ?? '')}`
        await eventually(
          async () => (await observer.query(inserted)).length > 0,
          'the acquire inserts its first row',
        )
        await connection.query(insert(first))
        await connection.query('COMMIT')
        expect((await acquiring).held).toBe(true)
        expect(await refusals()).toBeGreaterThan(before)
      })

    test('an acquire does not overwrite a row that is inserted after its statement has found none', async () => {
      // The trigger holds the statement up between its check and its write.
      await fixture.query(`CREATE TRIGGER gate BEFORE INSERT ON holdfast_locks FOR EACH ROW
        SET @passed_gate = IF(NEW.name = 'appearing', GET_LOCK('gate', 30), 0)`)
      await fixture.query("DO GET_LOCK('gate', 0)")
      const trying = fixture.holdfast({ commandTimeout: 30_000 }).lock('appearing').tryAcquire()
      const atGate = "SELECT count(*) FROM information_schema.processlist WHERE state = 'User lock'"
      await eventually(async () => (await fixture.queryNumber(atGate)) > 0, 'the statement waits')
      const [doc, never] = ['{"l":[["rival",1]]}', Number.MAX_SAFE_INTEGER]
      await fixture.query(
        `INSERT INTO holdfast_locks VALUES (${profile.bytes(rowIdOf('appearing'))}, '', 1, ${never}, ${never}, '${doc}')`,
      )
      await fixture.query("DO RELEASE_LOCK('gate')")
      expect(await trying).toBeNull()
      expect(await fixture.row('appearing')).toMatchObject({ version: 1, doc })
      await fixture.query('DROP TRIGGER gate')
    })

    test('S21: a row locked by another transaction does not block renewing or deleting other rows', async () => {
      const { holdfast, engine } = fixture.engine()
      const names = Array.from({ length: 60 }, (_, i) => `S21-${i}`)
      const leases = await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
      await fixture.holdfast().lock('S21').acquire()
      const connection = await fixture.connection()
      await connection.query('BEGIN')
      await connection.query(`SELECT 1 FROM holdfast_locks ${fixture.where('S21')} FOR UPDATE`)
      const holds = leases.map(({ lock: name, owner }) => ({ name, owner }))
      const { results } = await engine.execute({ op: 'lock.renew', holds, ttlMs: 60_000 }, newDelivery())
      expect(new Set(results)).toEqual(new Set(['renewed']))
      const rows = names.map(async (name) => ({
        id: rowIdOf(name),
        version: (await fixture.row(name))?.version ?? 0,
      }))
      await fixture.runQuery(profile.dialect.remove(await Promise.all(rows)))
      expect(await fixture.row('S21-0')).toBeUndefined()
    })

    test('releases in another process wake waiters that no longer poll by themselves', async () => {
      const wakeups = recordEvents('holdfast:wakeup')
      const [holder, waiter] = [fixture.holdfast(), fixture.holdfast()]
      const names = Array.from({ length: 10 }, (_, i) => `polled ${i}`)
      const causes = () => names.map((name) => wakeups.filter(({ lock }) => lock === name).at(-1)?.cause)
      const leases = await Promise.all(names.map((name) => holder.lock(name).acquire({ leaseTime: 600_000 })))
      const waiting = names.map((name) => waiter.lock(name).acquire({ pollInterval: 600_000 }))
      await eventually(
        () => causes().every((cause) => cause === 'resync'),
        'the shared poll serves all waiters',
      )
      // These queue behind the attempts that the resync has started, which would otherwise find the locks free.
      await Promise.all(names.map((name) => waiter.lock(name).tryAcquire()))
      await Promise.all(leases.map((lease) => lease.release()))
      await Promise.all(waiting)
      expect(causes()).toEqual(names.map(() => 'message'))
    })

    test.each([1, 2])('a renewal of %i rows fails at once if one of them is locked', async (count) => {
      const names = Array.from({ length: count }, (_, i) => `locked ${i} of ${count}`)
      for (const name of names) await fixture.holdfast().lock(name).acquire({ leaseTime: 600_000 })
      const rows = names.map(async (name) => {
        const expected = (await fixture.row(name))?.version ?? 0
        return { id: rowIdOf(name), expected, version: 1, leaseMs: 1_000 }
      })
      const { text } = profile.dialect.renew(await Promise.all(rows))
      const connection = await fixture.connection()
      await connection.query('SET innodb_lock_wait_timeout = 3600')
      await fixture.query('BEGIN')
      try {
        await fixture.query(profile.dialect.lock(names.slice(0, 1).map(rowIdOf), 0).text)
        await expect(connection.query(text)).rejects.toThrow(/Lock wait timeout|NOWAIT/)
      } finally {
        await fixture.query('ROLLBACK')
      }
    })

    test('a table name may contain the signs of comments and placeholders', async () => {
      const lock = fixture.holdfast({ table: '"a*/b/*c?"' }).lock('odd table')
      expect(await (await lock.acquire()).release()).toBe('released')
      expect(await lock.isLocked()).toBe(false)
    })

    test('S33: a release wakes waiters in the same process without a poll', async () => {
      const wakeups = recordEvents('holdfast:wakeup')
      const mutex = fixture.holdfast().mutex('S33')
      const section = new CriticalSection()
      await Promise.all(Array.from({ length: 100 }, () => mutex.using(section.work)))
      expect(section.runs).toBe(100)
      const byMessage = wakeups.filter(({ lock, cause }) => lock === 'S33' && cause === 'message')
      expect(byMessage.length).toBeGreaterThan(50)
    })
  })
}

/** Starts the server in a time zone, which it inherits from the environment of this process. */
async function openInTimeZone(zone: string, profile: DatabaseProfile): Promise<DatabaseFixture> {
  const before = process.env['TZ']
  process.env['TZ'] = zone
  try {
    return await openFixture(profile)
  } finally {
    if (before === undefined) delete process.env['TZ']
    else process.env['TZ'] = before
  }
}
