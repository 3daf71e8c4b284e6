import { basename } from 'node:path'
import { describeAddress, Holdfast, HoldfastError, type HoldfastOptions } from 'holdfast'
import { CODES, Exit } from './exit.js'
import { note } from './output/print.js'
import { quoted } from './output/text.js'

/** The options that select a store and its locks. */
export interface Place {
  readonly url: string
  readonly prefix?: string
  readonly table?: string
  /** Whether `table` comes from the environment, which commands for other stores may share. */
  readonly tableFromEnv?: boolean
  /** The command's `-w`, in seconds. */
  readonly wait?: number
}

/** The library's default for `unavailableAfter`, which limits connecting. */
const CONNECT_MS = 10_000
/** The maximum length of `identity.name`. */
const NAME_LENGTH = 64
const PLAIN = /[^\p{L}\p{N}._ -]/gu

/** Connects, runs `work` and closes. @throws Exit if the options are invalid or the server fails */
export async function connected<T>(
  place: Place,
  options: HoldfastOptions,
  work: (holdfast: Holdfast) => Promise<T>,
): Promise<T> {
  let holdfast: Holdfast | undefined
  try {
    holdfast = await Holdfast.connect(place.url, { ...settingsFor(place), ...options })
    return await work(holdfast)
  } catch (error) {
    throw explained(error)
  } finally {
    await holdfast?.close({ drain: 0 })
  }
}

/**
 * Like `connected`, but creates no table, ZooKeeper root or presence record. The store, table and prefix are
 * reported on a terminal, and passed to `work` as `where`. The `sql` options apply only to databases.
 */
export async function inspecting<T>(
  place: Place,
  work: (holdfast: Holdfast, where: string) => Promise<T>,
  sql: Pick<HoldfastOptions, 'createTable' | 'subscriber'> = {},
): Promise<T> {
  const { store, display } = storeOf(place)
  const options: HoldfastOptions = {
    identity: false,
    ...(store === 'sql' && { createTable: false, ...sql }),
    ...(store === 'zookeeper' && { zookeeper: { createRoot: false } }),
  }
  return connected(place, options, async (holdfast) => {
    const { prefix = '' } = place
    const table = store === 'sql' ? [await describeTable(holdfast)] : []
    const where = [display, ...table, prefix === '' ? 'no prefix' : `prefix ${quoted(prefix)}`].join(', ')
    note(`Using ${where}`)
    return work(holdfast, where)
  })
}

/** Derives the holder's name from the path of its program. */
export function nameOf(program: string): string | undefined {
  const name = basename(program).slice(0, NAME_LENGTH).replace(PLAIN, '_')
  return name === '' ? undefined : name
}

function settingsFor(place: Place): HoldfastOptions {
  const { prefix, table, tableFromEnv = false, wait = 0 } = place
  const { store, display } = storeOf(place)
  if (store !== 'sql' && table !== undefined && !tableFromEnv)
    throw new Exit(CODES.usage, `--table applies only to SQL databases, but the address is ${display}`)
  return {
    keyPrefix: prefix,
    table: store === 'sql' ? table : undefined,
    unavailableAfter: Math.max(CONNECT_MS, wait * 1_000),
    // A long wait is normal for a command, and visible to its user.
    longWait: 0,
    // After a global install, the library is beside this package and cannot find the clients inside it.
    resolveFrom: import.meta.url,
  }
}

/** @throws Exit if the address is malformed or names no shared store */
function storeOf({ url }: Place): {
  readonly store: 'redis' | 'sql' | 'zookeeper'
  readonly display: string
} {
  try {
    const { store, display } = describeAddress(url)
    if (store === 'memory')
      throw new Exit(
        CODES.usage,
        'A memory: store exists only inside one process, so its locks would exclude no other command. ' +
          'Use the address of a Redis, Valkey, PostgreSQL, MySQL, MariaDB or ZooKeeper server',
      )
    return { store: store === 'postgres' || store === 'mysql' ? 'sql' : store, display }
  } catch (error) {
    throw explained(error)
  }
}

async function describeTable(holdfast: Holdfast): Promise<string> {
  // The command's own queries report a failure, and `doctor` has to continue after one.
  const table = await holdfast.lockTable().catch(() => undefined)
  if (table === undefined) return 'table unknown'
  return `table ${table.name}${table.exists ? '' : ' (does not exist)'}`
}

function explained(error: unknown): unknown {
  if (error instanceof HoldfastError) return new Exit(CODES.unavailable, error.message)
  if (error instanceof TypeError || error instanceof RangeError) return new Exit(CODES.usage, error.message)
  return error
}
