import { setTimeout as sleep } from 'node:timers/promises'
import { createConnection, type Connection, type RowDataPacket } from 'mysql2/promise'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { createHoldfast, SqlGuard, type SqlQuery } from '../../../src/index.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { eventually } from '../../support/eventually.ts'

const guard = new SqlGuard({ dialect: 'mysql' })
const resource = 'account:42'
const LEVELS = ['READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE']

const queryOn =
  (connection: Connection): SqlQuery =>
  (text, values) =>
    connection.query(text, values)

async function numberFrom(connection: Connection, text: string): Promise<number> {
  const [rows] = await connection.query<RowDataPacket[]>(text)
  return Number(Object.values(rows[0] ?? {})[0] ?? NaN)
}

const balance = (connection: Connection) =>
  numberFrom(connection, 'SELECT balance FROM accounts WHERE id = 42')

/** Declares the `SqlGuard` tests for MySQL and MariaDB. */
export function mysqlGuardSuite(start: () => Promise<DatabaseServer>): void {
  let server: DatabaseServer
  /** Two clients: `a` is the previous holder and `b` is the next. */
  let a: Connection
  let b: Connection

  beforeAll(async () => {
    server = await start()
    const connection = await createConnection(server.url)
    // The schema statement is idempotent, so applications can run it at every start.
    for (const text of [guard.schema, guard.schema]) await connection.query(text)
    await connection.query('CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)')
    await connection.end()
  })
  afterAll(() => server.stop())

  beforeEach(async () => {
    a = await createConnection(server.url)
    b = await createConnection(server.url)
    for (const table of ['holdfast_fence', 'accounts']) await a.query(`TRUNCATE ${table}`)
    await a.query('INSERT INTO accounts VALUES (42, 100)')
  })
  afterEach(async () => {
    await Promise.all([a.end(), b.end()])
  })

  const staleTokenError = (token: number, floor: number) => ({
    code: 'HOLDFAST_STALE_TOKEN',
    resource,
    token,
    floor,
  })

  test.for(['STRICT_ALL_TABLES', ''])(
    'SqlGuard names the limit of a long name, with sql_mode %j',
    async (mode) => {
      const longest = `${'é'.repeat(383)}x`
      await a.query('SET sql_mode = ?', [mode])
      for (const method of ['seal', 'check'] as const)
        await expect(guard[method](queryOn(a), `${longest}x`, 9)).rejects.toThrow(
          /at most 767 bytes, but .* has 768/,
        )
      await guard.seal(queryOn(a), longest, 1)
    },
  )

  async function sealAndRead(connection: Connection, token: number): Promise<number> {
    await guard.seal(queryOn(connection), resource, token)
    return balance(connection)
  }

  async function checkAndWrite(connection: Connection, token: number, value: number): Promise<void> {
    await connection.beginTransaction()
    try {
      await guard.check(queryOn(connection), resource, token)
      await connection.query('UPDATE accounts SET balance = ? WHERE id = 42', [value])
      await connection.commit()
    } catch (error) {
      await connection.rollback()
      throw error
    }
  }

  /** Resolves once a transaction is waiting for a row lock. */
  async function waitForRowLockWaiter(): Promise<void> {
    const observer = await createConnection(server.url)
    const waiting = "SELECT count(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'"
    await eventually(async () => {
      // InnoDB refreshes this table only if it has not been read for 0.1 s.
      await sleep(150)
      return (await numberFrom(observer, waiting)) > 0
    }, 'a transaction waits for a row lock')
    await observer.end()
  }

  test('SqlGuard accepts a token until seal() has been called with a higher token', async () => {
    expect(await sealAndRead(a, 1)).toBe(100)
    await checkAndWrite(a, 1, 90)
    expect(await sealAndRead(b, 2)).toBe(90)
    await expect(checkAndWrite(a, 1, 0)).rejects.toMatchObject(staleTokenError(1, 2))
    await expect(sealAndRead(a, 1)).rejects.toMatchObject(staleTokenError(1, 2))
    await checkAndWrite(b, 2, 150)
    expect(await balance(a)).toBe(150)
  })

  test("SqlGuard refuses a multi-lock's lease once its last member has a newer holder", async () => {
    await using holdfast = createHoldfast(`memory:${resource}`)
    await using operator = createHoldfast(`memory:${resource}`)
    const account = holdfast.fencedLock(resource)
    await using lease = await holdfast.multiLock([holdfast.fencedLock('account:1'), account]).acquire()
    await guard.seal(queryOn(a), lease)
    await operator.fencedLock(resource).forceRelease()
    await using next = await account.acquire()
    await guard.seal(queryOn(b), next)
    await a.beginTransaction()
    await expect(guard.check(queryOn(a), lease)).rejects.toMatchObject({ resource, floor: next.token })
  })

  test('SqlGuard rejects check() outside a transaction', async () => {
    await sealAndRead(a, 1)
    await expect(guard.check(queryOn(b), resource, 1)).rejects.toThrow('after its BEGIN')
    expect(await sealAndRead(b, 2)).toBe(100)
  })

  test("SqlGuard names the cause when the server's lock timeout ends its wait for a frozen transaction", async () => {
    await a.beginTransaction()
    await guard.check(queryOn(a), resource, 1)
    await b.query('SET innodb_lock_wait_timeout = 1')
    const blocked = {
      code: 'HOLDFAST_UNAVAILABLE',
      outcome: 'not-applied',
      message: expect.stringContaining(
        `Another transaction keeps the guard's row for '${resource}' locked`,
      ) as string,
      cause: { errno: 1205 },
    }
    await expect(sealAndRead(b, 2)).rejects.toMatchObject(blocked)
    await expect(checkAndWrite(b, 2, 0)).rejects.toMatchObject(blocked)
    await a.commit()
    expect(await sealAndRead(b, 2)).toBe(100)
  })

  test('SqlGuard compares resource names byte by byte', async () => {
    await guard.seal(queryOn(a), 'Straße', 5)
    await guard.seal(queryOn(a), 'strasse', 1)
    await guard.seal(queryOn(a), 'STRASSE ', 1)
    await expect(guard.seal(queryOn(a), 'Straße', 4)).rejects.toMatchObject({ floor: 5 })
  })

  describe.each(LEVELS)('SqlGuard at %s', (level) => {
    beforeEach(async () => {
      for (const connection of [a, b])
        await connection.query(`SET SESSION TRANSACTION ISOLATION LEVEL ${level}`)
    })

    test("seal() waits for a writer that has passed check(), and then sees that writer's changes", async () => {
      await sealAndRead(a, 1)
      await a.beginTransaction()
      await guard.check(queryOn(a), resource, 1)
      await b.beginTransaction()
      const reading = sealAndRead(b, 2)
      await waitForRowLockWaiter()
      await a.query('UPDATE accounts SET balance = 1 WHERE id = 42')
      await a.commit()
      expect(await reading).toBe(1)
      await b.commit()
      await expect(checkAndWrite(a, 1, 2)).rejects.toMatchObject(staleTokenError(1, 2))
    })

    test('a check() that waits for a seal() with a higher token is rejected once the seal() commits', async () => {
      await sealAndRead(a, 1)
      await b.beginTransaction()
      expect(await sealAndRead(b, 2)).toBe(100)
      const late = checkAndWrite(a, 1, 0)
      late.catch(() => undefined)
      await waitForRowLockWaiter()
      await b.commit()
      await expect(late).rejects.toMatchObject(staleTokenError(1, 2))
      expect(await balance(b)).toBe(100)
    })
  })
}
