/** Tests how Holdfast's own connections handle faults, on a real server and with every client library. */
import { Socket } from 'node:net'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { type Clock, ManualClock, systemClock } from '../../../src/util/clock.ts'
import type { SqlDriver, SqlValue } from '../../../src/stores/sql/connections/driver.ts'
import { Connections } from '../../../src/stores/sql/connections/connections.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { startTcpProxy } from '../../support/databases/tcp-proxy.ts'
import { eventually } from '../../support/eventually.ts'

/** The driver for a user-supplied client, and a function that closes the client. */
export interface UserClient {
  readonly driver: SqlDriver
  readonly end: () => Promise<unknown>
}

/** The database-specific parts of the suite. */
export interface DatabaseProfile {
  readonly start: (settings: Readonly<Record<string, string | number>>) => Promise<DatabaseServer>
  /** Client factories by name. The first is the default, and the last uses the other library. */
  readonly clients: Readonly<Record<string, (url: string) => UserClient | Promise<UserClient>>>
  /** Opens an independent connection to the database. */
  readonly openOtherClient: (url: string) => Promise<OtherClient>
  /** The `CREATE TABLE` options that let a table store any Unicode text. */
  readonly tableOptions: string
  /** Returns the placeholder for the parameter at this 1-based index. */
  readonly placeholder: (index: number) => string
  readonly sleep: (seconds: number) => string
  /** A query that counts this user's connections, including its own. */
  readonly count: string
  /** A query that lists the IDs of this user's connections. */
  readonly ids: string
  /** Blocks writes to the table `thing` until the connection ends. */
  readonly lockTable: readonly string[]
  /** A query that counts the statements that wait for a lock. Omitted if the server itself ends such a wait. */
  readonly countLockWaits?: string
  /** The error expected when another session has locked the row or table. */
  readonly lockTimeoutError: { readonly kind: string; readonly outcome: string }
}

export interface OtherClient {
  query(text: string): Promise<readonly (readonly unknown[])[]>
  end(): Promise<unknown>
}

interface OpenOptions {
  readonly clock?: Clock
  readonly timeoutMs?: number
}

/** The timeout that tests reach with a manual clock. Shorter than the idle timeout, so that no other timer fires. */
const TIMEOUT_MS = 9_000
/** Longer than a server takes to start on a busy computer. */
const LONG_TIMEOUT_MS = 30_000

/**
 * Returns a function that counts the TCP sockets that keep the process alive, except those that already do. An earlier
 * test's socket may still be closing, and the totals of `process.getActiveResourcesInfo()` cannot tell it apart.
 */
function watchActiveSockets(): () => number {
  const list = () =>
    (process as unknown as { _getActiveHandles(): unknown[] })
      ._getActiveHandles()
      .filter((handle) => handle instanceof Socket && 'port' in handle.address())
  const earlier = new Set(list())
  return () => list().filter((socket) => !earlier.has(socket)).length
}

/** Declares the connection tests. Returns a getter for their server, which later tests in the file may use. */
export function connectionsOn(database: DatabaseProfile): () => DatabaseServer {
  const { clients, placeholder, sleep, count } = database
  const cleanups: (() => Promise<unknown>)[] = []
  const open = async (
    name: string,
    url: string,
    { clock = systemClock, timeoutMs = LONG_TIMEOUT_MS }: OpenOptions = {},
  ) => {
    const client = await clients[name]?.(url)
    if (client === undefined) throw new Error(`no ${name}`)
    const connections = new Connections(client.driver, { maxConnections: 3, timeoutMs: timeoutMs, clock })
    cleanups.push(() => connections.close(), client.end)
    return connections
  }
  const openOtherClient = async (url: string) => {
    const user = await database.openOtherClient(url)
    cleanups.push(() => user.end())
    return user
  }
  const [defaultClient = ''] = Object.keys(clients)
  // The other clients differ only in where the connection settings come from.
  const oneClientPerLibrary = [defaultClient, ...Object.keys(clients).slice(-1)]
  const query = (connections: Connections, text: string, values: readonly SqlValue[] = []) =>
    connections.run({ text, values })

  /** Opens connections, of which one is established, whose timeouts pass only when the test says so. */
  const openOnManualClock = async (name: string) => {
    const clock = new ManualClock()
    const connections = await open(name, server.url, { clock, timeoutMs: TIMEOUT_MS })
    await query(connections, 'SELECT 1')
    /** Lets a statement time out, and resolves to its error. */
    const timeOut = async (text: string): Promise<unknown> => {
      const result = query(connections, text).catch((error: unknown) => error)
      await clock.advance(TIMEOUT_MS)
      return result
    }
    /** Lets updates wait for a lock until the server or the client gives up, and resolves to their errors. */
    const timeOutOnLock = async (updateCount: number): Promise<unknown[]> => {
      const results = Array.from({ length: updateCount }, () =>
        query(connections, 'UPDATE thing SET number = 6').catch((error: unknown) => error),
      )
      const { countLockWaits } = database
      if (countLockWaits !== undefined) {
        const watcher = await database.openOtherClient(server.url)
        const allWait = async () => Number((await watcher.query(countLockWaits))[0]?.[0]) === updateCount
        await eventually(allWait, 'the updates wait for the lock').finally(() => watcher.end())
        await clock.advance(TIMEOUT_MS)
      }
      return Promise.all(results)
    }
    return { connections, timeOut, timeOutOnLock }
  }

  let server: DatabaseServer
  beforeAll(async () => {
    server = await database.start({})
    const user = await database.openOtherClient(server.url)
    await user.query(
      'CREATE TABLE thing (id int PRIMARY KEY, text varchar(100), number bigint)' + database.tableOptions,
    )
    await user.end()
  })
  afterEach(async () => {
    for (const end of cleanups.splice(0)) await end()
    const user = await database.openOtherClient(server.url)
    await user.query('DELETE FROM thing')
    await user.end()
  })
  afterAll(() => server.stop())

  describe.each(Object.keys(clients))('SQL connections using %s', (name) => {
    it("return rows and counts regardless of the user's client settings", async () => {
      const connections = await open(name, server.url)
      const text = "it's 100 % \\ \u{1f600} é"
      const number = 2 ** 48 - 1
      const insert = `INSERT INTO thing VALUES (${[1, 2, 3].map(placeholder).join(', ')})`
      expect(await query(connections, insert, [1, text, number])).toEqual({ rows: [], count: 1 })
      await query(connections, insert, [2, null, 0])
      const { rows } = await query(connections, 'SELECT text, number FROM thing ORDER BY id')
      expect(rows.map(([word, value]) => [word, Number(value)])).toEqual([
        [text, number],
        [null, 0],
      ])
      expect((await query(connections, 'UPDATE thing SET number = 5')).count).toBe(2)
      expect((await query(connections, 'DELETE FROM thing WHERE id > 5')).count).toBe(0)
    })

    it('distinguish a write conflict and a missing table', async () => {
      const connections = await open(name, server.url)
      const insert = 'INSERT INTO thing VALUES (1, NULL, 1)'
      await query(connections, insert)
      await expect(query(connections, insert)).rejects.toMatchObject({ reason: 'write-conflict' })
      await expect(query(connections, 'SELECT 1 FROM nothing')).rejects.toMatchObject({ reason: 'no-table' })
    })

    it('refuse two statements in one text', async () => {
      const connections = await open(name, server.url)
      const refused = { kind: 'refused', outcome: 'not-applied' }
      await expect(query(connections, 'SELECT 1; SELECT 2')).rejects.toMatchObject(refused)
    })

    it('do not keep the process alive while idle, even if never used', async () => {
      const client = await clients[name]?.(server.url)
      const activeSockets = watchActiveSockets()
      const connection = await client?.driver.connect()
      expect(activeSockets()).toBe(0)
      await connection?.run('SELECT 1', [])
      expect(activeSockets()).toBe(0)
      await connection?.end()
      await client?.end()
    })

    it('commit a transaction entirely or not at all', async () => {
      const connections = await open(name, server.url)
      await connections.transaction(async (run) => {
        await run('INSERT INTO thing VALUES (1, NULL, 1)', [])
        await run('INSERT INTO thing VALUES (2, NULL, 1)', [])
      }, {})
      const failed = connections.transaction(async (run) => {
        await run('UPDATE thing SET number = 7', [])
        await run('INSERT INTO thing VALUES (1, NULL, 1)', [])
      }, {})
      await expect(failed).rejects.toMatchObject({ reason: 'write-conflict' })
      const { rows } = await query(connections, 'SELECT number FROM thing')
      expect(rows.map(([number]) => Number(number))).toEqual([1, 1])
    })

    it('are closed when idle (fault S32)', async () => {
      const clock = new ManualClock()
      const connections = await open(name, server.url, { clock })
      const watcher = await openOtherClient(server.url)
      // By id, because connections of the previous test may still be ending.
      const ids = async () => (await watcher.query(database.ids)).map(([id]) => String(id))
      const before = new Set(await ids())
      const opened = async () => (await ids()).filter((id) => !before.has(id)).length
      await Promise.all([1, 2, 3].map(() => query(connections, sleep(0.2))))
      expect(await opened()).toBe(3)
      await clock.advance(10_000)
      await eventually(async () => (await opened()) === 0, 'all connections ended')
    })
  })

  it.each(oneClientPerLibrary)(
    'SQL connections using %s recover after a statement times out (fault S4)',
    async (name) => {
      const { connections, timeOut } = await openOnManualClock(name)
      expect(await timeOut(sleep(10))).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
      await expect(query(connections, 'SELECT 1')).resolves.toMatchObject({ count: 1 })
    },
  )

  it('SQL connections of each library recover from a server restart, during a statement or between statements (fault S5)', async () => {
    const pools = await Promise.all(
      oneClientPerLibrary.map(async (name) => {
        const [busy, idle] = [await open(name, server.url), await open(name, server.url)]
        await Promise.all([query(busy, 'SELECT 1'), query(idle, 'SELECT 1')])
        return { name, busy, idle, running: query(busy, sleep(10)).catch((error: unknown) => error) }
      }),
    )
    await server.restart()
    for (const { name, busy, idle, running } of pools) {
      const lost = await running
      // MySQL reports an interrupted sleep as a normal result.
      if (lost instanceof Error) expect(lost, name).toMatchObject({ kind: 'unavailable' })
      for (const connections of [busy, idle])
        await expect(query(connections, 'SELECT 1'), name).resolves.toMatchObject({ count: 1 })
    }
  })

  it.each(oneClientPerLibrary)(
    'with %s, no server session keeps waiting for a locked row after a timeout and close()',
    async (name) => {
      const { connections, timeOutOnLock } = await openOnManualClock(name)
      await query(connections, 'INSERT INTO thing VALUES (1, NULL, 0)')
      const [blocker, watcher] = [await openOtherClient(server.url), await openOtherClient(server.url)]
      const connected = async () => Number((await watcher.query(count))[0]?.[0])
      const before = await connected()
      await blocker.query('BEGIN')
      await blocker.query('UPDATE thing SET number = 5')
      for (const result of await timeOutOnLock(3)) expect(result).toBeInstanceOf(Error)
      await connections.close()
      await eventually(async () => (await connected()) < before, 'the waiting sessions have ended', 5_000)
    },
  )

  it('running and queued statements do not time out because the event loop was stalled', async () => {
    const clock = new ManualClock()
    const connections = await open(defaultClient, server.url, { clock })
    await query(connections, 'SELECT 1')
    server.pause()
    const results = Promise.allSettled([query(connections, 'SELECT 1'), query(connections, 'SELECT 2')])
    await clock.advance(0)
    clock.block(LONG_TIMEOUT_MS + 200)
    await clock.advance(0)
    server.resume()
    expect(await results).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }])
  })

  it('a database deadlock is reported as a write conflict (fault S15)', async () => {
    const connections = await open(defaultClient, server.url)
    for (const id of [1, 2]) await query(connections, `INSERT INTO thing VALUES (${String(id)}, NULL, 0)`)
    let arrived = 0
    const updateInOrder = (ids: readonly number[]) =>
      connections.transaction(async (run) => {
        for (const id of ids) {
          await run(`UPDATE thing SET number = number + 1 WHERE id = ${String(id)}`, [])
          arrived += 1
          await eventually(() => arrived >= 2, 'both transactions have updated their first row')
        }
      }, {})
    const results = await Promise.allSettled([updateInOrder([1, 2]), updateInOrder([2, 1])])
    const failed = results.flatMap((result) =>
      result.status === 'rejected' ? [result.reason as unknown] : [],
    )
    expect(failed).toMatchObject([{ reason: 'write-conflict' }])
    const { rows } = await query(connections, 'SELECT number FROM thing')
    expect(rows.map(([number]) => Number(number))).toEqual([1, 1])
  })

  it('a statement times out on a row that another session has locked (fault S19)', async () => {
    const { connections, timeOutOnLock } = await openOnManualClock(defaultClient)
    await query(connections, 'INSERT INTO thing VALUES (1, NULL, 0)')
    const blocker = await openOtherClient(server.url)
    await blocker.query('BEGIN')
    await blocker.query('UPDATE thing SET number = 5')
    expect(await timeOutOnLock(1)).toMatchObject([database.lockTimeoutError])
    await blocker.query('ROLLBACK')
    await expect(query(connections, 'UPDATE thing SET number = 7')).resolves.toMatchObject({ count: 1 })
  })

  it('twelve concurrent CREATE TABLE statements succeed or report a write conflict (fault S25)', async () => {
    const pools = await Promise.all(Array.from({ length: 12 }, () => open(defaultClient, server.url)))
    // Connect first, so that the statements arrive at the same time.
    await Promise.all(pools.map((connections) => query(connections, 'SELECT 1')))
    const createTable = 'CREATE TABLE IF NOT EXISTS made (id int PRIMARY KEY)'
    const attempts = pools.map((connections) =>
      query(connections, createTable).catch((error: unknown) => error),
    )
    for (const result of await Promise.all(attempts)) {
      if (result instanceof Error) expect(result).toMatchObject({ reason: 'write-conflict' })
    }
    await expect(query(await open(defaultClient, server.url), 'SELECT id FROM made')).resolves.toBeDefined()
    await (await openOtherClient(server.url)).query('DROP TABLE made')
  })

  it('a pending statement succeeds once a killed server is back', async () => {
    const connections = await open(defaultClient, server.url)
    await query(connections, 'SELECT 1')
    await server.kill()
    await eventually(() => !connections.connected, 'the connection has closed')
    const waiting = query(connections, 'SELECT 1')
    await eventually(() => connections.lastError !== undefined, 'a reconnection attempt has failed')
    await server.start()
    await expect(waiting).resolves.toMatchObject({ count: 1 })
  })

  it.each(Object.keys(clients))(
    'with %s, a connection attempt to a paused server times out',
    async (name) => {
      const client = await clients[name]?.(server.url)
      if (client !== undefined) cleanups.push(client.end)
      server.pause()
      try {
        await expect(client?.driver.connect(200)).rejects.toThrow('no answer within 200 ms')
      } finally {
        server.resume()
      }
    },
  )

  it('statements time out while the server is paused, and succeed after it resumes', async () => {
    const { connections, timeOut } = await openOnManualClock(defaultClient)
    server.pause()
    try {
      expect(await timeOut('SELECT 1')).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
      expect(await timeOut('SELECT 1')).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    } finally {
      server.resume()
    }
    await eventually(
      () =>
        query(connections, 'SELECT 1').then(
          () => true,
          () => false,
        ),
      'a statement succeeds',
    )
  })

  it.each(oneClientPerLibrary)(
    'with %s, only one statement times out after all idle links have died without a reset',
    async (name) => {
      using cable = await startTcpProxy(server.port)
      const clock = new ManualClock()
      const url = server.url.replace(`:${server.port}/`, `:${cable.port}/`)
      const connections = await open(name, url, { clock, timeoutMs: TIMEOUT_MS })
      // Each transaction keeps its connection, so the pool opens all three.
      await connections.transaction(
        () => connections.transaction(() => query(connections, 'SELECT 1'), {}),
        {},
      )
      cable.mute()
      const first = query(connections, 'SELECT 1').catch((error: unknown) => error)
      await clock.advance(TIMEOUT_MS)
      expect(await first).toMatchObject({ kind: 'unavailable' })
      // The clock stands still, so a statement on a dead link would never end.
      let count: number | undefined
      query(connections, 'SELECT 1').then((result) => (count = result.count), String)
      await eventually(() => count === 1, 'the next statement is answered')
    },
  )

  const [last = ''] = Object.keys(clients).slice(-1)

  it.each([defaultClient, last])(
    'with %s, close() releases all sockets although the server does not respond',
    async (name) => {
      const running = await open(name, server.url)
      // The handshake timeout must outlast the test, so that only close() can end the attempt.
      const connecting = await open(name, server.url, { timeoutMs: 10 * LONG_TIMEOUT_MS })
      await query(running, 'SELECT 1')
      const activeSockets = watchActiveSockets()
      server.pause()
      try {
        const calls = Promise.allSettled([query(running, 'SELECT 1'), query(connecting, 'SELECT 1')])
        await eventually(() => activeSockets() >= 2, 'the statement and the connection attempt are in flight')
        running.reopen()
        await Promise.all([running.close(), connecting.close(), calls])
        await eventually(() => activeSockets() === 0, 'no socket keeps the process alive')
      } finally {
        server.resume()
      }
    },
  )

  it('a statement that times out on a locked table leaves no waiting thread on the server', async () => {
    const { connections, timeOutOnLock } = await openOnManualClock(defaultClient)
    const [backup, watcher] = [await openOtherClient(server.url), await openOtherClient(server.url)]
    const connected = async () => Number((await watcher.query(count))[0]?.[0])
    const before = await connected()
    for (const statement of database.lockTable) await backup.query(statement)
    expect(await timeOutOnLock(1)).toMatchObject([database.lockTimeoutError])
    await connections.close()
    await eventually(async () => (await connected()) < before, 'the thread has ended')
  })

  it('a wrong password or an unknown database is reported as a refused connection', async () => {
    const refused = { kind: 'refused', outcome: 'not-applied' }
    const wrong = [server.url.replace(':secret@', ':wrong@'), server.url.replace(/\/\w+$/, '/nowhere')]
    for (const url of wrong) {
      const connections = await open(defaultClient, url)
      await expect(query(connections, 'SELECT 1')).rejects.toMatchObject(refused)
    }
  })

  return () => server
}
