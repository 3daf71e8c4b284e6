/** Prepares the store that the demo runs on, and cleans up afterwards. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, describeAddress, type HoldfastOptions } from '../src/index.ts'
import { resolveHoldfastOptions } from '../src/options/options.ts'
import { parseAddress } from '../src/stores/address/address.ts'
import { loadSqlDriver } from '../src/stores/sql/clients/connect.ts'
import { openSqlite } from '../src/stores/sql/sqlite/index.ts'
import { startRedis } from '../test/support/server.ts'
import { summarize } from './output.ts'

/** The arguments for `connect`. They are sent to worker processes, so they must be plain data. */
export interface StoreConfig {
  readonly url: string
  readonly options: HoldfastOptions
}

export interface DemoStore extends AsyncDisposable {
  readonly config: StoreConfig
  /** Where the demo runs, such as `in memory`. */
  readonly description: string
}

/** Thrown if the server cannot be started or reached. */
export class NoServerError extends Error {}

/** The TTL of a lock. It is short so that renewals are visible. */
export const LOCK_TTL_MS = 2_400

const CONNECT_TIMEOUT_MS = 5_000
const OPTIONS: HoldfastOptions = {
  lockWatchdogTimeout: LOCK_TTL_MS,
  unavailableAfter: CONNECT_TIMEOUT_MS,
  identity: false,
  longWait: 0,
}

/** Opens the store at `url`, or creates a private SQLite file or Redis. @throws NoServerError */
export async function openStore(url: string | undefined, sqlite: boolean): Promise<DemoStore> {
  try {
    if (url !== undefined) return await openExistingStore(url)
    return await (sqlite ? createPrivateFile() : startPrivateRedis())
  } catch (error) {
    throw new NoServerError(summarize(error))
  }
}

async function createPrivateFile(): Promise<DemoStore> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-demo-'))
  const url = `sqlite:${join(folder, 'locks.db')}`
  return {
    config: { url, options: OPTIONS },
    description: `on ${url}, with no server`,
    [Symbol.asyncDispose]: () => removeFolder(folder),
  }
}

/**
 * Removes a temporary folder. Windows refuses that while a file is open, for example in a virus scanner, so a failure
 * is retried and then only reported.
 */
export async function removeFolder(folder: string): Promise<void> {
  await rm(folder, { recursive: true, maxRetries: 5 }).catch((error: unknown) => {
    console.error(`demo: could not remove ${folder}: ${summarize(error)}`)
  })
}

async function startPrivateRedis(): Promise<DemoStore> {
  const server = await startRedis()
  return {
    config: { url: server.url, options: OPTIONS },
    description: `on a private Redis on port ${server.port}`,
    [Symbol.asyncDispose]: () => server.stop(),
  }
}

/**
 * Opens a store that the user supplied. Uses a random key prefix or table name, so that no existing data is
 * touched.
 */
async function openExistingStore(url: string): Promise<DemoStore> {
  const { store, display } = describeAddress(url)
  const name = `holdfast_demo_${randomBytes(3).toString('hex')}`
  const isSql = store === 'postgres' || store === 'mysql' || store === 'sqlite'
  const options = { ...OPTIONS, ...(isSql ? { table: name } : { keyPrefix: `${name}:` }) }

  // The first query checks the connection and, in a database, creates the table.
  await using holdfast = await connect(url, options)
  await holdfast.lock('probe').isLocked()

  return {
    // The table already exists, so workers get `createTable: false`. Otherwise, a worker that is slow to exit
    // could recreate the table after the demo has dropped it.
    config: { url, options: isSql ? { ...options, createTable: false } : options },
    description:
      store === 'memory'
        ? 'in memory, with all workers in this process'
        : `on ${display}, ${isSql ? `table ${name}` : `prefix ${name}:`}`,
    // Only SQL stores need cleaning up. The other stores delete a lock when it is released.
    [Symbol.asyncDispose]: () => (isSql ? dropTable(url, name) : Promise.resolve()),
  }
}

async function dropTable(url: string, table: string): Promise<void> {
  try {
    const address = parseAddress(url)
    const driver = await (address.store === 'sqlite'
      ? openSqlite(address, resolveHoldfastOptions({}), CONNECT_TIMEOUT_MS)
      : loadSqlDriver(url))
    const connection = await driver.connect(CONNECT_TIMEOUT_MS)
    await connection.run(`DROP TABLE IF EXISTS ${table}`, []).finally(() => connection.end())
  } catch (error) {
    console.error(`demo: could not drop the table ${table}: ${summarize(error)}`)
  }
}
