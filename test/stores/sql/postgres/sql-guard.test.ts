import { hash } from 'node:crypto'
import { Client } from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { createHoldfast, SqlGuard, type SqlQuery } from '../../../../src/index.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { postgresReplication } from '../../../support/databases/postgres-replication.ts'
import { ReplicatedDatabase } from '../../../support/databases/replicated.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { eventually } from '../../../support/eventually.ts'

let server: DatabaseServer
/** Two clients: `a` is the previous holder and `b` is the next. */
let a: Client
let b: Client
const guard = new SqlGuard()
const resource = 'account:42'

beforeAll(async () => {
  server = await startPostgres({ fast: true })
  const client = await connect()
  await client.query(guard.schema)
  // The schema statement is idempotent, so applications can run it at every start.
  await client.query(guard.schema)
  await client.query('CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)')
  await client.end()
})
afterAll(() => server.stop())

beforeEach(async () => {
  a = await connect()
  b = await connect()
  await a.query('TRUNCATE holdfast_fence, accounts')
  await a.query('INSERT INTO accounts VALUES (42, 100)')
})
afterEach(async () => {
  await Promise.all([a.end(), b.end()])
})

async function connect({ url } = server): Promise<Client> {
  const client = new Client({ connectionString: url })
  client.on('error', () => undefined)
  await client.connect()
  return client
}

const queryOn =
  (client: Client): SqlQuery =>
  (text, values) =>
    client.query(text, values)

async function balance(client: Client): Promise<number> {
  const { rows } = await client.query<{ balance: number }>('SELECT balance FROM accounts WHERE id = 42')
  return rows[0]?.balance ?? NaN
}

/** Seals the resource with the token, then reads the balance. */
async function sealAndRead(client: Client, token: number): Promise<number> {
  await guard.seal(queryOn(client), resource, token)
  return balance(client)
}

/** Checks the token and writes the balance in one transaction. */
async function checkAndWrite(client: Client, token: number, value: number): Promise<void> {
  await client.query('BEGIN')
  try {
    await guard.check(queryOn(client), resource, token)
    await client.query('UPDATE accounts SET balance = $1 WHERE id = 42', [value])
    await client.query('COMMIT')
  } catch (error) {
    await client.query('ROLLBACK')
    throw error
  }
}

async function floor(): Promise<unknown> {
  const { rows } = await a.query<{ token: string }>('SELECT token FROM holdfast_fence')
  return rows.map(({ token }) => token)
}

const staleTokenError = (token: number, seen: number) => ({
  code: 'HOLDFAST_STALE_TOKEN',
  resource,
  token,
  floor: seen,
})

describe('SqlGuard on PostgreSQL', () => {
  test("refuses a multi-lock's lease once one member has a newer holder, who uses a name and a token", async () => {
    await using holdfast = createHoldfast(`memory:${resource}`)
    await using operator = createHoldfast(`memory:${resource}`)
    const account = holdfast.fencedLock(resource)
    await using lease = await holdfast.multiLock([account, holdfast.fencedLock('account:1')]).acquire()
    await guard.seal(queryOn(a), lease)
    await expect(guard.check(queryOn(a), lease)).rejects.toThrow('no transaction is open')
    await a.query('BEGIN')
    await guard.check(queryOn(a), lease)
    await a.query('COMMIT')
    await operator.fencedLock(resource).forceRelease()
    await using next = await account.acquire()
    await sealAndRead(b, next.token)
    await a.query('BEGIN')
    await expect(guard.check(queryOn(a), lease)).rejects.toMatchObject({ resource, floor: next.token })
  })

  test('lets the holder read and write repeatedly with the same token', async () => {
    expect(await sealAndRead(a, 1)).toBe(100)
    await checkAndWrite(a, 1, 90)
    await checkAndWrite(a, 1, 80)
    expect(await sealAndRead(a, 1)).toBe(80)
    expect(await sealAndRead(b, 2)).toBe(80)
    expect(await floor()).toEqual(['2'])
  })

  test('rejects a token once seal() has been called with a higher token', async () => {
    expect(await sealAndRead(a, 1)).toBe(100)
    expect(await sealAndRead(b, 2)).toBe(100)
    await expect(checkAndWrite(a, 1, 0)).rejects.toMatchObject(staleTokenError(1, 2))
    await expect(sealAndRead(a, 1)).rejects.toMatchObject(staleTokenError(1, 2))
    await checkAndWrite(b, 2, 150)
    expect(await balance(a)).toBe(150)
    expect(await floor()).toEqual(['2'])
  })

  test('does not prevent a lost update if holders read without calling seal()', async () => {
    // Neither holder seals. Each presents its token only when it writes.
    const [seenByA, seenByB] = [await balance(a), await balance(b)]
    await checkAndWrite(a, 1, seenByA + 10)
    await checkAndWrite(b, 2, seenByB + 5)
    expect(await balance(a)).toBe(105)
  })

  test("seal() waits for a writer that has passed check(), and then sees that writer's changes", async () => {
    await sealAndRead(a, 1)
    await a.query('BEGIN')
    await guard.check(queryOn(a), resource, 1)
    const order: string[] = []
    const reading = sealAndRead(b, 2).then((seen) => {
      order.push('read')
      return seen
    })
    await waitForRowLockWaiter()
    await a.query('UPDATE accounts SET balance = 1 WHERE id = 42')
    order.push('committing')
    await a.query('COMMIT')
    expect(await reading).toBe(1)
    expect(order).toEqual(['committing', 'read'])
    await expect(checkAndWrite(a, 1, 2)).rejects.toMatchObject(staleTokenError(1, 2))
  })

  test('a check() that waits for a seal() with a higher token is rejected once the seal() commits', async () => {
    await sealAndRead(a, 1)
    await b.query('BEGIN')
    expect(await sealAndRead(b, 2)).toBe(100)
    const late = checkAndWrite(a, 1, 0)
    late.catch(() => undefined)
    await waitForRowLockWaiter()
    await b.query('COMMIT')
    await expect(late).rejects.toMatchObject(staleTokenError(1, 2))
    expect(await balance(b)).toBe(100)
  })

  test('check() also raises the highest recorded token, unless its transaction rolls back', async () => {
    await b.query('BEGIN')
    await guard.check(queryOn(b), resource, 7)
    await b.query('ROLLBACK')
    expect(await floor()).toEqual([])
    await checkAndWrite(b, 7, 50)
    expect(await floor()).toEqual(['7'])
    await checkAndWrite(b, 8, 60)
    expect(await floor()).toEqual(['8'])
    await expect(checkAndWrite(a, 7, 0)).rejects.toMatchObject(staleTokenError(7, 8))
  })

  test('keeps resources separate, and distinguishes tokens up to 2^53−1', async () => {
    const high = Number.MAX_SAFE_INTEGER
    await guard.seal(queryOn(a), 'one', high)
    await guard.seal(queryOn(a), "it's; another", 1)
    await expect(guard.seal(queryOn(b), 'one', high - 1)).rejects.toMatchObject({ floor: high })
    await b.query('BEGIN')
    await guard.check(queryOn(b), "it's; another", 1)
  })

  test('rejects a stale token in a serializable transaction', async () => {
    await sealAndRead(a, 1)
    await a.query('BEGIN ISOLATION LEVEL SERIALIZABLE')
    await balance(a)
    await sealAndRead(b, 2)
    await expect(guard.check(queryOn(a), resource, 1)).rejects.toMatchObject({ code: '40001' })
    await a.query('ROLLBACK')
  })

  test('rejects check() outside a transaction with a TypeError', async () => {
    await sealAndRead(a, 1)
    const error = await guard.check(queryOn(b), resource, 1).catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(TypeError)
    expect(error).toMatchObject({
      message: expect.stringContaining('after its BEGIN') as string,
      cause: { code: '25P01' },
    })
    // The failed check leaves no transaction open. Other database errors are passed through unchanged.
    expect(await sealAndRead(b, 2)).toBe(100)
    await b.query('BEGIN')
    await expect(new SqlGuard({ table: 'nowhere' }).check(queryOn(b), resource, 2)).rejects.toThrow(/nowhere/)
  })

  test('uses the table given in the `table` option', async () => {
    const other = new SqlGuard({ table: 'fences.floors' })
    await a.query('CREATE SCHEMA fences')
    await a.query(other.schema)
    await other.seal(queryOn(a), resource, 3)
    await a.query('BEGIN')
    await other.check(queryOn(a), resource, 3)
    await a.query('COMMIT')
    await expect(other.seal(queryOn(b), resource, 2)).rejects.toMatchObject(staleTokenError(2, 3))
    expect(await floor()).toEqual([])
  })
})

// At these levels, a transaction keeps the snapshot that it had before it waited for the fence row.
describe.each(['REPEATABLE READ', 'SERIALIZABLE'])('SqlGuard at %s loses no committed write', (level) => {
  const begin = (client: Client) => client.query(`BEGIN ISOLATION LEVEL ${level}`)
  const refused = { code: '40001' }

  test('when a new holder calls seal() while the previous holder is writing', async () => {
    const seen = await sealAndRead(a, 1)
    await begin(a)
    await guard.check(queryOn(a), resource, 1)
    await a.query('UPDATE accounts SET balance = $1 WHERE id = 42', [seen + 10])
    await begin(b)
    const sealing = guard.seal(queryOn(b), resource, 2)
    sealing.catch(() => undefined)
    await waitForRowLockWaiter()
    await a.query('COMMIT')
    await expect(sealing).rejects.toMatchObject(refused)
    await b.query('ROLLBACK')
    await checkAndWrite(b, 2, (await sealAndRead(b, 2)) + 5)
    expect(await balance(a)).toBe(115)
  })

  test('when two transactions with the same token check, read and insert concurrently', async () => {
    await a.query('CREATE TABLE IF NOT EXISTS ledger (sum int)')
    await a.query('TRUNCATE ledger')
    const total = async (client: Client) => {
      const { rows } = await client.query<{ sum: string | null }>('SELECT sum(sum) FROM ledger')
      return Number(rows[0]?.sum ?? 0)
    }
    await begin(a)
    await guard.check(queryOn(a), resource, 1)
    await begin(b)
    const checking = guard.check(queryOn(b), resource, 1)
    checking.catch(() => undefined)
    await waitForRowLockWaiter()
    await a.query('INSERT INTO ledger VALUES ($1)', [(await total(a)) + 10])
    await a.query('COMMIT')
    await expect(checking).rejects.toMatchObject(refused)
    await b.query('ROLLBACK')
    expect(await total(b)).toBe(10)
  })
})

/** Resolves once a transaction is waiting for a row lock. */
async function waitForRowLockWaiter(): Promise<void> {
  const observer = await connect()
  await eventually(async () => {
    const { rows } = await observer.query('SELECT 1 FROM pg_stat_activity WHERE wait_event_type = $1', [
      'Lock',
    ])
    return rows.length > 0
  }, 'a transaction waits for a row lock')
  await observer.end()
}

test("clock tokens do not prevent a lost update if a failover of the guard's database loses a seal", async () => {
  await using database = await ReplicatedDatabase.start(postgresReplication({ fast: true }))
  await using holdfast = createHoldfast('memory:')
  const nextToken = () => holdfast.fencedLock(resource).using(({ token }) => token)
  const [staleToken, newToken] = [await nextToken(), await nextToken()]
  const primary = await connect(database.primary)
  await primary.query(`${guard.schema}; CREATE TABLE accounts AS SELECT 42 AS id, 100 AS balance`)
  const staleRead = await sealAndRead(primary, staleToken)

  await primary.query('SET synchronous_commit = local')
  database.cut()
  const newRead = await sealAndRead(primary, newToken)
  await expect(checkAndWrite(primary, staleToken, 0)).rejects.toMatchObject({ code: 'HOLDFAST_STALE_TOKEN' })
  await primary.end()
  await database.promote()

  const promoted = await connect(database.primary)
  await checkAndWrite(promoted, staleToken, staleRead + 10)
  await checkAndWrite(promoted, newToken, newRead + 10)
  expect(await balance(promoted)).toBe(110)
  await promoted.end()
})

test('SqlGuard names the limit of a name that does not fit into the index', async () => {
  const incompressible = hash('shake256', '', { outputEncoding: 'base64', outputLength: 3_000 })
  await guard.seal(queryOn(a), incompressible.slice(0, 2_692), 1)
  await guard.seal(queryOn(a), 'x'.repeat(4_000), 1)
  await expect(guard.seal(queryOn(a), incompressible.slice(0, 2_693), 1)).rejects.toThrow(
    /at most 2692 bytes, but .* has 2693/,
  )
})
