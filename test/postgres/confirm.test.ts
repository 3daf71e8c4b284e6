import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Holdfast } from '../../src/index.js'
import { Watched } from '../contract/together.js'
import { confirmSuite, type UsersConnection } from '../sql/confirm.suite.js'
import { startPostgres } from '../support/databases/postgres.js'
import type { DatabaseServer } from '../support/databases/server.js'

async function connect(connectionString: string): Promise<UsersConnection> {
  const client = new pg.Client({ connectionString })
  await client.connect()
  return { run: (text) => client.query(text), end: () => client.end() }
}

confirmSuite(() => startPostgres({ fast: true }), { pool: 'pg', connect })

describe("a transaction that cannot see the lock's row", () => {
  let server: DatabaseServer
  beforeAll(async () => {
    server = await startPostgres({ fast: true })
  })
  afterAll(() => server.stop())

  async function session(url = server.url) {
    const user = await connect(url)
    onTestFinished(async () => {
      await user.end()
    })
    return (text: string) => user.run(text) as Promise<unknown[]>
  }

  test.each([
    ['locks', 'first'],
    ['public.locks', 'second'],
  ])('is refused on another database with the table %s, and the lease stays', async (table, database) => {
    await (
      await session()
    )(`CREATE DATABASE ${database}`)
    const url = server.url.replace(/postgres$/, database)
    await using there = await Holdfast.connect(url, { table })
    await there.lock('job').using(() => undefined)
    await using here = await Holdfast.connect(server.url, { table })
    await using lease = await here.lock('job').acquire()
    const query = await session(url)
    await query('BEGIN')
    await expect(lease.confirm(query)).rejects.toThrow(`locks, "postgres", but this one is on "${database}"`)
    expect(await lease.release()).toBe('released')
  })

  test('is refused if its snapshot is older than the row, and the lease stays', async () => {
    await using holdfast = await Holdfast.connect(server.url)
    await holdfast.lock('creates the table').using(() => undefined)
    const query = await session()
    await query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1')
    await using lease = await holdfast.lock('newer').acquire()
    await expect(lease.confirm(query)).rejects.toThrow(/acquire the lock before BEGIN/)
    expect(await lease.release()).toBe('released')
  })

  test('is refused if row-level security hides the row, and the lease stays', async () => {
    await using holdfast = await Holdfast.connect(server.url, { table: 'secured' })
    await using lease = await holdfast.lock('hidden').acquire()
    const query = await session()
    await query(
      'CREATE ROLE tenant; GRANT ALL ON secured TO tenant; ALTER TABLE secured ENABLE ROW LEVEL SECURITY',
    )
    await query('BEGIN; SET LOCAL ROLE tenant')
    await expect(lease.confirm(query)).rejects.toThrow(/row-level security/)
    expect(await lease.release()).toBe('released')
  })
})

const PROGRAM = fileURLToPath(new URL('../sql/confirm.program.ts', import.meta.url))

test('S31: a holder that stands still before it writes spoils nothing', () => standStill('read'), 60_000)
test(
  'S31: a holder that stands still before its commit spoils nothing',
  () => standStill('confirmed'),
  60_000,
)

/** A process is stopped for longer than its lease, and another one wants the lock. */
async function standStill(moment: 'read' | 'confirmed'): Promise<void> {
  await using server = await startPostgres({ fast: true })
  const user = await connect(server.url)
  await user.run('CREATE TABLE account (sum int)')
  await user.run('INSERT INTO account VALUES (100)')
  const child = spawn(process.execPath, ['--import', 'tsx', PROGRAM, server.url], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const heard: unknown[] = []
  const holdfast = await Holdfast.connect(server.url)
  const lock = holdfast.lock('ledger')
  const takeFive = () => lock.using(() => user.run('UPDATE account SET sum = sum - 5'))
  let other: Watched<unknown> | undefined
  for (let line = await lines.next(); !line.done; line = await lines.next()) {
    heard.push(line.value)
    if (line.value === moment) {
      child.kill('SIGSTOP')
      other = new Watched(takeFive())
      // Before its commit nobody enters, however long that takes.
      if (moment === 'read') await other.promise
      else await new Promise((resolve) => setTimeout(resolve, 1_500))
      expect(other.state).toBe(moment === 'read' ? 'fulfilled' : 'pending')
      child.kill('SIGCONT')
    }
    child.stdin.write('\n')
  }
  await other?.promise
  expect(child.exitCode ?? (await once(child, 'exit'))[0]).toBe(0)
  const { rows } = (await user.run('SELECT sum FROM account')) as { rows: unknown }
  expect(rows).toEqual([{ sum: moment === 'read' ? 95 : 85 }])
  expect(heard).toEqual(moment === 'read' ? ['read', 'expired'] : ['read', 'confirmed', 'done'])
  await holdfast.close()
  await user.end()
}
