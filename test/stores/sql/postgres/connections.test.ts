import pg from 'pg'
import postgres from 'postgres'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { systemClock } from '../../../../src/util/clock.ts'
import { openSql } from '../../../support/databases/open-sql.ts'
import { sqlDriverOf } from '../../../../src/stores/sql/clients/detect.ts'
import type { SqlDriver } from '../../../../src/stores/sql/connections/driver.ts'
import { Connections } from '../../../../src/stores/sql/connections/connections.ts'
import { connectionsOn, type UserClient } from '../connections.suite.ts'
import { driverAt } from '../sessions.suite.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { eventually } from '../../../support/eventually.ts'

/** Long enough for a client library to connect. */
const TIMEOUT_MS = 5_000
const noop = () => Promise.resolve()

function driverOf(client: unknown): SqlDriver {
  const driver = sqlDriverOf(client)
  if (driver === undefined) throw new Error('The client is not from a supported SQL library')
  return driver
}

function pool(connectionString: string): UserClient {
  const userPool = new pg.Pool({ connectionString, types: { getTypeParser: () => () => 'parsed' } })
  return { driver: driverOf(userPool), end: () => userPool.end() }
}

connectionsOn({
  start: (settings) => startPostgres({ settings }),
  clients: {
    'a pg pool': pool,
    'a pg client': (url) => ({ driver: driverOf(new pg.Client(url)), end: noop }),
    'a URL and pg': async (url) => ({ driver: await openSql(url, TIMEOUT_MS), end: noop }),
    'postgres.js': (url) => ({
      driver: driverOf(postgres(url, { transform: postgres.camel })),
      end: noop,
    }),
  },
  openOtherClient: async (url) => {
    const client = new pg.Client(url)
    client.on('error', () => undefined)
    await client.connect()
    return {
      query: async (text) => (await client.query<unknown[]>({ text, rowMode: 'array' })).rows,
      end: () => client.end(),
    }
  },
  tableOptions: '',
  placeholder: (index) => `$${String(index)}`,
  sleep: (seconds) => `SELECT pg_sleep(${String(seconds)})`,
  count: 'SELECT count(*) FROM pg_stat_activity WHERE usename = current_user',
  ids: 'SELECT pid FROM pg_stat_activity WHERE usename = current_user',
  lockTable: ['BEGIN', 'LOCK TABLE thing IN SHARE MODE'],
  countLockWaits: "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
  lockTimeoutError: { kind: 'unavailable', outcome: 'unknown' },
})

describe('connections to PostgreSQL', () => {
  let server: DatabaseServer
  beforeAll(async () => {
    server = await startPostgres({
      fast: true,
      settings: { max_connections: 8, superuser_reserved_connections: 0 },
    })
  })
  afterAll(() => server.stop())

  const openConnections = (driver: SqlDriver) =>
    new Connections(driver, { maxConnections: 3, timeoutMs: TIMEOUT_MS, clock: systemClock })

  it("call the pool's password function for each new connection", async () => {
    const { hostname: host, port, username: user, password } = new URL(server.url)
    const getPassword = vi.fn(() => Promise.resolve(password))
    const userPool = new pg.Pool({
      host,
      port: Number(port),
      user,
      database: 'postgres',
      password: getPassword,
    })
    const connections = openConnections(driverOf(userPool))
    await Promise.all([1, 2].map(() => connections.run({ text: 'SELECT pg_sleep(0.1)', values: [] })))
    expect(getPassword).toHaveBeenCalledTimes(2)
    await connections.close()
  })

  it("work while the user's pool is exhausted (fault S3)", async () => {
    const userPool = new pg.Pool({ connectionString: server.url, max: 2 })
    const checkedOut = await Promise.all([userPool.connect(), userPool.connect()])
    const connections = openConnections(driverOf(userPool))
    await expect(connections.run({ text: 'SELECT 1', values: [] })).resolves.toMatchObject({ count: 1 })
    expect(userPool.waitingCount).toBe(0)
    for (const client of checkedOut) client.release()
    await Promise.all([connections.close(), userPool.end()])
  })

  it('are retried while the server is at max_connections', async () => {
    const others = Array.from({ length: 8 }, () => new pg.Client(server.url))
    for (const client of others) await client.connect()
    const connections = openConnections(driverOf(new pg.Pool({ connectionString: server.url })))
    const waiting = connections.run({ text: 'SELECT 1', values: [] })
    await eventually(() => connections.lastError !== undefined, 'a connection attempt has failed')
    expect(connections.lastError?.message).toMatch(/too many clients|remaining connection/)
    for (const client of others) await client.end()
    await expect(waiting).resolves.toMatchObject({ count: 1 })
    await connections.close()
  })

  it('are closed if the server is read-only, so that the next one can reach the new primary (fault S27)', async () => {
    const connections = openConnections(driverOf(new pg.Pool({ connectionString: server.url })))
    const [readOnly, createTable] = ['SET default_transaction_read_only = on', 'CREATE TABLE t (id int)']
    const first = await connections.run({ text: 'SELECT pg_backend_pid()', values: [] })
    await connections.run({ text: readOnly, values: [] })
    const refused = connections.run({ text: createTable, values: [] })
    await expect(refused).rejects.toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    const second = await connections.run({ text: 'SELECT pg_backend_pid()', values: [] })
    expect(second.rows).not.toEqual(first.rows)
    await connections.close()
  })

  it('report a serialization failure as a write conflict (fault S15)', async () => {
    const connections = openConnections(driverOf(new pg.Pool({ connectionString: server.url })))
    await connections.run({ text: 'CREATE TABLE n (v int)', values: [] })
    await connections.run({ text: 'INSERT INTO n VALUES (0)', values: [] })
    const late = connections.transaction(async (run) => {
      await run('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE', [])
      await run('SELECT v FROM n', [])
      await connections.run({ text: 'UPDATE n SET v = 1', values: [] })
      await run('UPDATE n SET v = 2', [])
    }, {})
    await expect(late).rejects.toMatchObject({ reason: 'write-conflict' })
    await connections.close()
  })

  it.each(['pg', 'postgres'])('receive notifications with %s', async (library) => {
    const driver = await driverAt(server.url, library)
    const connection = await driver.connect()
    const received = new Promise((resolve) => connection.onNotification?.((...message) => resolve(message)))
    await connection.run('LISTEN news', [])
    await connection.run("SELECT pg_notify('news', 'hello')", [])
    await expect(received).resolves.toEqual(['news', 'hello'])
    await connection.end()
  })
})
