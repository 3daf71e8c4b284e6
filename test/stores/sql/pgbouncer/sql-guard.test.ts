/** `SqlGuard` behind a transaction that has passed `check` and never ends, on PostgreSQL with and without PgBouncer. */
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { SqlGuard, type SqlQuery } from '../../../../src/index.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { readPage } from '../../../support/manual.ts'

const guard = new SqlGuard()
let server: DatabaseServer
let pooler: DatabaseServer

beforeAll(async () => {
  server = await startPostgres({ fast: true })
  // With one server connection, the next caller would get any setting that is left behind.
  pooler = await startPgbouncer({ server, settings: { default_pool_size: 1 } })
  const client = new pg.Client(server.url)
  await client.connect()
  await client.query(guard.schema)
  await client.end()
})
afterAll(async () => {
  await pooler.stop()
  await server.stop()
})

async function connect({ url } = server) {
  const client = new pg.Client(url).on('error', () => undefined)
  await client.connect()
  // In pg 8.7, end() never resolves if the server has already ended the connection.
  const ended = new Promise<void>((resolve) => client.once('end', resolve))
  onTestFinished(() => Promise.race([client.end(), ended]))
  return (text: string, values: unknown[] = []) => client.query(text, values)
}

function openPool({ url }: DatabaseServer) {
  const pool = new pg.Pool({ connectionString: url, max: 1 })
  onTestFinished(() => pool.end())
  return (text: string, values: unknown[] = []) => pool.query(text, values)
}

async function freezeAfterCheck(...resources: string[]): Promise<void> {
  const frozen = await connect()
  await frozen('BEGIN')
  for (const resource of resources) await guard.check(frozen, resource, 1)
}

const lockTimeoutOf = async (query: SqlQuery) =>
  ((await query('SHOW lock_timeout', [])) as pg.QueryResult<{ lock_timeout: string }>).rows[0]?.lock_timeout

const blocked = (resource: string) => ({
  code: 'HOLDFAST_UNAVAILABLE',
  outcome: 'not-applied',
  message: expect.stringContaining(
    `Another transaction keeps the guard's row for '${resource}' locked`,
  ) as string,
  cause: { code: '55P03' },
})

// All cases wait side by side, because each takes 30 s.
test('the server ends the wait, unless the user allows a longer one', { timeout: 120_000 }, async () => {
  await guard.seal(await connect(), 'check', 1) // The other rows are new, and not yet committed.
  await freezeAfterCheck('seal', 'check', 'pool', 'pooler', 'patient')
  const [sealer, checker, patient] = [await connect(), await connect(), await connect()]
  const [pool, pooled] = [openPool(server), openPool(pooler)]
  await patient("SET lock_timeout = '1h'")
  const patientSeal = guard.seal(patient, 'patient', 2).then(() => 'sealed', String)
  await checker('BEGIN')
  await Promise.all([
    expect(guard.seal(sealer, 'seal', 2)).rejects.toMatchObject(blocked('seal')),
    expect(guard.check(checker, 'check', 2)).rejects.toMatchObject(blocked('check')),
    expect(guard.seal(pool, 'pool', 2)).rejects.toMatchObject(blocked('pool')),
    expect(guard.seal(pooled, 'pooler', 2)).rejects.toMatchObject(blocked('pooler')),
  ])
  await checker('ROLLBACK')
  for (const query of [sealer, checker, pool, pooled]) expect(await lockTimeoutOf(query)).toBe('0')

  const [find = ''] = readPage('docs/reference/stuck.md').block('pg_stat_activity').split(';')
  const { rows } = await sealer(find.replace('holdfast_locks', 'holdfast_fence'))
  expect(rows).toHaveLength(1)
  await sealer('SELECT pg_terminate_backend($1)', [(rows[0] as { pid: number }).pid])
  expect(await patientSeal).toBe('sealed')
})

test("the user's shorter limits end the wait", async () => {
  await freezeAfterCheck('short')
  const query = await connect(pooler)
  for (const [setting, error] of [
    ['lock_timeout', blocked('short')],
    ['statement_timeout', { code: '57014' }],
  ] as const) {
    await query(`BEGIN; SET LOCAL ${setting} = 50`)
    await expect(guard.seal(query, 'short', 2)).rejects.toMatchObject(error)
    await query('ROLLBACK')
  }
})

test.each(['0', '5min'])('a lock_timeout of %s is the same after each call', async (timeout) => {
  const query = await connect(pooler)
  const resource = `unchanged ${timeout}`
  await query(`BEGIN; SET LOCAL lock_timeout = '${timeout}'`)
  await guard.seal(query, resource, 2)
  expect(await lockTimeoutOf(query)).toBe(timeout)
  await guard.check(query, resource, 2)
  expect(await lockTimeoutOf(query)).toBe(timeout)
  await expect(guard.check(query, resource, 1)).rejects.toMatchObject({ floor: 2 })
  expect(await lockTimeoutOf(query)).toBe(timeout)
  await query('COMMIT')
  await guard.seal(query, resource, 3)
  expect(await lockTimeoutOf(query)).toBe('0')
})
