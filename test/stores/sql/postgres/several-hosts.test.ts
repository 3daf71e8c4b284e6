/** Tests that a postgres.js client with several hosts leads Holdfast to the primary. */
import postgres from 'postgres'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { postgresDriverOf } from '../../../../src/stores/sql/clients/postgres-js.ts'
import { postgresReplication } from '../../../support/databases/postgres-replication.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { ReplicatedDatabase } from '../../../support/databases/replicated.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'
import { freePort } from '../../../support/ports.ts'
import { startProxy } from '../../../support/proxy.ts'

let database: ReplicatedDatabase
beforeAll(async () => {
  database = await ReplicatedDatabase.start(postgresReplication({ fast: true }))
})
afterAll(() => database[Symbol.asyncDispose]())

function clientOf(...servers: { readonly port: number }[]): postgres.Sql {
  const hosts = servers.map(({ port }) => `127.0.0.1:${port}`).join()
  return postgres(database.primary.url.replace(/127[^/]*/, hosts), { target_session_attrs: 'read-write' })
}

test('a lock is granted if a silent host and a standby are listed before the primary', async () => {
  using silent = await startTcpProxy(database.primary.port)
  silent.sever()
  await using holdfast = createHoldfast(clientOf(silent, database.standby, database.primary))
  expect(await holdfast.lock('job').using({ waitTime: 25_000 }, () => 'done')).toBe('done')
})

test("the first attempt passes a silent host after the client's connect_timeout", async () => {
  using silent = await startTcpProxy(database.primary.port)
  silent.sever()
  const client = clientOf(silent, database.primary)
  client.options.connect_timeout = 4
  const connection = await postgresDriverOf({ ...client })?.connect(25_000)
  expect(connection).toBeDefined()
  await connection?.end()
})

test('an old primary that was made read-only is skipped, and later connections do not try it first', async () => {
  await using old = await startPostgres({ fast: true, settings: { default_transaction_read_only: 'on' } })
  using proxy = await startTcpProxy(old.port)
  const driver = postgresDriverOf({ ...clientOf(proxy, database.primary) })
  const connectedPort = async (signal?: AbortSignal): Promise<unknown> => {
    const connection = await driver?.connect(30_000, signal)
    const result = await connection?.run('SELECT inet_server_port()', [])
    await connection?.end()
    return result?.rows[0]?.[0]
  }
  expect(await connectedPort()).toBe(database.primary.port)
  await expect(connectedPort(AbortSignal.abort())).rejects.toThrow('no longer needed')
  expect(await connectedPort()).toBe(database.primary.port)
  expect(proxy.count(/user\0/)).toBe(1)
})

test('a host at its connection limit is passed at once, and is reported if no other is left', async () => {
  await using full = await startPostgres({ fast: true, settings: { max_connections: 4 } })
  const crowd = postgres(full.url, { max: 4 })
  onTestFinished(() => crowd.end({ timeout: 0 }))
  await Promise.all([1, 2, 3, 4].map(() => crowd.reserve()))
  using proxy = await startTcpProxy(full.port)
  await (await postgresDriverOf({ ...clientOf(proxy, database.primary) })?.connect(10_000))?.end()
  expect(proxy.count(/user\0/)).toBe(1)
  await expect(postgresDriverOf({ ...clientOf(database.standby, full) })?.connect(10_000)).rejects.toThrow(
    'too many clients',
  )
})

test('a host that is down does not hide a wrong password', async () => {
  const client = clientOf(database.primary, { port: await freePort() })
  Object.assign(client.options, { pass: 'wrong' })
  const driver = postgresDriverOf({ ...client })
  await expect(driver?.connect(30_000)).rejects.toThrow('password authentication failed')
})

test('a primary that was down is tried first again, before a host that may be silent', async () => {
  const port = await freePort()
  using standby = await startTcpProxy(database.standby.port)
  const driver = postgresDriverOf({ ...clientOf({ port }, standby) })
  await expect(driver?.connect(30_000)).rejects.toThrow('no writable primary')
  using _ = await startProxy({ port: database.primary.port, listen: port, opaque: true })
  await (await driver?.connect(30_000))?.end()
  expect(standby.count(/user\0/)).toBe(1)
})

test('the error names the cause if all hosts are standbys', async () => {
  const driver = postgresDriverOf({ ...clientOf(database.standby, database.standby) })
  await expect(driver?.connect(30_000)).rejects.toThrow('no writable primary')
})
