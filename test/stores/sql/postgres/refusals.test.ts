import pg from 'pg'
import postgres from 'postgres'
import { expect, test } from 'vitest'
import { connect, createHoldfast } from '../../../../src/index.ts'
import { TrackedPromise } from '../../../contract/concurrency.ts'
import { collectWarnings } from '../../../contract/events.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { PASSWORD, USER } from '../../../support/databases/access.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'
import { eventually } from '../../../support/eventually.ts'
import { refusalsSuite } from '../refusals.suite.ts'

const server = startForSuite(() => startPostgres({ fast: true }))

refusalsSuite(server, POSTGRES_CLIENTS.pg, {
  create: ['CREATE USER rotated SUPERUSER'],
  setPassword: (password) => `ALTER USER rotated PASSWORD '${password}'`,
  reason: /password authentication failed/,
})

test('a pause between logins does not delay the release of a permit that never expires', async () => {
  const run = (text: string) => POSTGRES_CLIENTS.pg(server().url, text)
  await run(`CREATE USER holder SUPERUSER PASSWORD '${PASSWORD}'`)
  let refusalsLeft = 0
  const password = () => (refusalsLeft-- > 0 ? 'wrong' : PASSWORD)
  const { hostname: host, port } = new URL(server().url)
  const pool = new pg.Pool({ host, port: Number(port), database: 'postgres', user: 'holder', password })
  await using holdfast = createHoldfast(pool, { identity: false, commandTimeout: 25_000 })
  const grant = await holdfast.semaphore('kept', { permits: 1 }).acquire()
  // Their pauses would outlast commandTimeout.
  refusalsLeft = 5
  await run("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = 'holder'")
  expect(await grant.release()).toBe('released')
  expect(refusalsLeft).toBeLessThan(0)
})

test('logs in with the password that a postgres.js instance has now', async () => {
  const sql = postgres(server().url.replace(PASSWORD, 'outdated'))
  await using holdfast = createHoldfast(sql)
  Object.assign(sql.options, { pass: PASSWORD })
  expect(await holdfast.lock('rotated').using((lease) => lease.held)).toBe(true)
})

test('connect() rejects at once if PgBouncer refuses the password', async () => {
  await using pooler = await startPgbouncer({ server: server() })
  const connecting = connect(pooler.url.replace(PASSWORD, 'wrong'), { unavailableAfter: 600_000 })
  await expect(connecting).rejects.toThrow('authentication failed')
})

test("a standby waits while the server refuses PgBouncer's own login", async () => {
  await POSTGRES_CLIENTS.pg(server().url, `CREATE USER operator SUPERUSER PASSWORD '${PASSWORD}'`)
  const run = (text: string) => POSTGRES_CLIENTS.pg(server().url.replace(`//${USER}`, '//operator'), text)
  // Otherwise each statement would run in a transaction, which only sees its connection close.
  await run(`ALTER USER ${USER} SET synchronous_commit = on`)
  // With a lifetime of 0, each statement needs a new login.
  const settings = { server_lifetime: 0, server_login_retry: 1 }
  await using pooler = await startPgbouncer({ server: server(), settings })
  // Only one statement gets the server's error, so there is no presence record and no second call.
  await using holdfast = await connect(pooler.url, { identity: false, subscriber: 'off' })
  await holdfast.leader('pooled').run(() => undefined)
  const warnings = collectWarnings('pooled')
  await run(`ALTER USER ${USER} PASSWORD 'another'`)
  const standby = new TrackedPromise(holdfast.leader('pooled').run(() => 'led'))
  await eventually(() => warnings.length > 0 || standby.state !== 'pending', 'the standby has warned')
  await run(`ALTER USER ${USER} PASSWORD '${PASSWORD}'`)
  expect(await standby.promise).toBe('led')
})

test('a standby behind PgBouncer waits while the database allows no connections', async () => {
  const run = (text: string) => POSTGRES_CLIENTS.pg(server().url, text)
  await run('CREATE DATABASE closed')
  await run(`ALTER USER ${USER} SET synchronous_commit = on`)
  const settings = { server_lifetime: 0, server_login_retry: 1 }
  await using pooler = await startPgbouncer({ server: server(), settings })
  using cable = await startTcpProxy(pooler.port)
  const url = pooler.url.replace(`:${pooler.port}/postgres`, `:${cable.port}/closed`)
  await using holdfast = await connect(url, { identity: false, subscriber: 'off', connections: 1 })
  await holdfast.leader('closed').run(() => undefined)
  const countLogins = () => cable.count(/database\Wclosed/)
  const logins = countLogins()
  await run('ALTER DATABASE closed ALLOW_CONNECTIONS false')
  const standby = new TrackedPromise(holdfast.leader('closed').run(() => 'led'))
  await eventually(() => countLogins() > logins || standby.state !== 'pending', 'the standby reconnects')
  await run('ALTER DATABASE closed ALLOW_CONNECTIONS true')
  expect(await standby.promise).toBe('led')
})
