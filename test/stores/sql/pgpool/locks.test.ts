/** Runs Holdfast behind Pgpool-II, in front of a primary and a standby that serves reads. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import postgres from 'postgres'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { createHoldfast, type Holdfast } from '../../../../src/index.ts'
import { sqlDriverOf } from '../../../../src/stores/sql/clients/detect.ts'
import { CriticalSection } from '../../../faults/databases/critical-section.ts'
import { urlOf } from '../../../support/databases/access.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgpool } from '../../../support/databases/pgpool.ts'
import { postgresReplication } from '../../../support/databases/postgres-replication.ts'
import { ReplicatedDatabase } from '../../../support/databases/replicated.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { startTcpProxy } from '../../../support/databases/tcp-proxy.ts'

const { pg: query } = POSTGRES_CLIENTS
const CLIENTS = {
  pg: (url: string) => new pg.Pool({ connectionString: url }),
  'postgres.js': (url: string) => postgres(url),
}
const SET_UP = [
  ...['app', 'overridden', 'remedied'].map((name) => `CREATE DATABASE ${name}`),
  ...['overridden', 'remedied'].map((name) => `ALTER DATABASE ${name} SET synchronous_commit = off`),
  'ALTER ROLE holdfast IN DATABASE remedied SET synchronous_commit = on',
]

let database: ReplicatedDatabase
let pooler: DatabaseServer
beforeAll(async () => {
  database = await ReplicatedDatabase.start(postgresReplication({ settings: { fsync: 'off' } }))
  const applied = `${database.primary.url}?options=--synchronous_commit=remote_apply`
  for (const statement of SET_UP) await query(applied, statement)
  // The standby still confirms commits, but every read from it is stale, and it never gets the lock table.
  await query(database.standby.url, 'SELECT pg_wal_replay_pause()')
  pooler = await startPgpool(database)
})
afterAll(async () => {
  await pooler.stop()
  await database[Symbol.asyncDispose]()
})

/** Pgpool-II never reuses a connection to the database `postgres`, so the tests use others. */
function urlAt({ port }: { readonly port: number }, name = 'app'): string {
  return urlOf('postgres', port, name)
}

function holdfastOn(client: object): Holdfast {
  const holdfast = createHoldfast(client, { commandTimeout: 20_000, lockWatchdogTimeout: 120_000 })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

// If Pgpool-II had detached the standby, the tests would prove nothing.
afterEach(async () => {
  expect(await query(urlAt(pooler), 'SELECT inet_server_port() AS port')).toEqual([
    { port: database.standby.port },
  ])
})

test('a postgres.js host list takes Pgpool-II for a primary', async () => {
  const holdfast = holdfastOn(postgres(urlAt(pooler).replace(/127[^/]*/, '$&,$&')))
  expect(await holdfast.lock('listed').using({ waitTime: 20_000 }, () => 'done')).toBe('done')
})

describe.for(Object.entries(CLIENTS))('with %s', ([library, clientAt]) => {
  const open = (url = urlAt(pooler)) => holdfastOn(clientAt(url))

  test('a contended lock has one holder at a time', async () => {
    const section = new CriticalSection()
    const callers = Array.from({ length: 4 }, async () => {
      const lock = open().lock('contended')
      for (let turn = 0; turn < 3; turn++) await lock.using(section.work)
    })
    await Promise.all(callers)
    expect(section.runs).toBe(12)
  })

  test.for(['read lock', 'semaphore'])('the transactions on a busy %s commit', async (kind) => {
    const proxy = await startTcpProxy(pooler.port)
    onTestFinished(() => proxy[Symbol.dispose]())
    const url = urlAt(proxy)
    const name = `${kind} ${library}`
    const fleet = [open(url), open(url), open(url), open(url)]
    if (kind === 'semaphore') await open().semaphore(name).trySet(100)
    const callers = [...fleet, ...fleet, ...fleet, ...fleet].map(async (holdfast) => {
      const shared: { using(work: () => Promise<void>): Promise<void> } =
        kind === 'semaphore' ? holdfast.semaphore(name) : holdfast.readWriteLock(name).read
      while (proxy.count(/BEGIN/) < 10) await shared.using(() => sleep(1))
    })
    await Promise.all(callers)
    // A retry can hide a failed COMMIT from the caller.
    expect(
      readFileSync(join(pooler.dir, 'server.log'), 'utf8').match(/no transaction in progress/g),
    ).toBeNull()
  })

  test('reads see the latest write', async () => {
    const [writer, reader] = [open(), open()]
    await writer.lock('read').using(async () => {
      expect(await reader.lock('read').isLocked()).toBe(true)
      const names = []
      for await (const { name } of reader.locks()) names.push(name)
      expect(names).toContain('read')
    })
    expect(await reader.lock('read').isLocked()).toBe(false)
  })

  test('the doctor examines the primary', async () => {
    const codesAt = async (url: string) => (await open(url).doctor()).findings.map(({ code }) => code)
    expect(await codesAt(urlAt(pooler))).toEqual(await codesAt(urlAt(database.primary)))
  })
})

test('with a write_function_list, reads still see the latest write', async () => {
  const settings = { write_function_list: 'nextval,setval', num_init_children: 8 }
  await using listing = await startPgpool(database, { settings })
  const lockAt = (server: DatabaseServer) => holdfastOn(CLIENTS.pg(urlAt(server))).lock('function list')
  await lockAt(database.primary).using(async () => {
    expect(await lockAt(listing).isLocked()).toBe(true)
  })
})

describe('on a single server connection', () => {
  let single: DatabaseServer
  beforeAll(async () => {
    single = await startPgpool(database, { settings: { num_init_children: 1 } })
  })
  afterAll(() => single.stop())

  /** Commits a transaction on a new connection of Holdfast's, and returns its idle timeout on the primary. */
  async function commitAt(url: string): Promise<unknown> {
    const connection = await sqlDriverOf(CLIENTS.pg(url))?.connect(20_000)
    try {
      await connection?.run('BEGIN', [])
      const result = await connection?.run(
        "SELECT current_setting('idle_in_transaction_session_timeout'), random()",
        [],
      )
      await connection?.run('COMMIT', [])
      return result?.rows[0]?.[0]
    } finally {
      await connection?.end()
    }
  }

  test('transactions commit, and no setting reaches the next client', async () => {
    const changed =
      "SELECT name FROM pg_settings WHERE source = 'session' AND setting <> reset_val AND random() < 1"
    // The first looks like a direct connection, because Pgpool-II announces the standby's real process id.
    for (const state of ['new', 'reused']) {
      expect(await commitAt(urlAt(single)), state).toBe('5s')
      expect(await query(urlAt(single), changed), state).toEqual([])
    }
  })

  test("a default that needs an override fails on a reused connection, unless the user's own default suits", async () => {
    for (const name of ['overridden', 'remedied']) expect(await commitAt(urlAt(single, name))).toBe('5s')
    expect(await commitAt(urlAt(single, 'remedied'))).toBe('5s')
    await expect(commitAt(urlAt(single, 'overridden'))).rejects.toThrow('no transaction in progress')
  })
})

test('confirm() accepts only a held lease, and only in a transaction', async () => {
  const lock = holdfastOn(CLIENTS.pg(urlAt(pooler))).lock('confirmed')
  const sql = postgres(urlAt(pooler), { max: 1 })
  onTestFinished(() => sql.end())
  const lease = await lock.acquire()
  const confirm = () => sql.begin((transaction) => lease.confirm((text) => transaction.unsafe(text)))
  await sql.begin(async (transaction) => {
    await lease.confirm((text) => transaction.unsafe(text))
    const lockRow = "SELECT 1 FROM holdfast_locks WHERE name = 'confirmed' FOR UPDATE NOWAIT"
    await expect(query(urlAt(database.primary), lockRow)).rejects.toThrow('could not obtain lock')
  })
  await expect(lease.confirm((text) => sql.unsafe(text))).rejects.toThrow('no transaction is open')
  await query(urlAt(database.primary), "DELETE FROM holdfast_locks WHERE name = 'confirmed'")
  await expect(confirm()).rejects.toMatchObject({ reason: 'stolen' })
})
