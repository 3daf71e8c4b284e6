/** Parses the demo's command line. */
import { parseArgs } from 'node:util'
import { describeAddress } from '../src/index.ts'

export interface DemoArguments {
  readonly command: 'demo' | 'story' | 'help'
  /** The address of the store, or undefined to create a private one. */
  readonly url: string | undefined
  /** Whether the private store is a SQLite file instead of a Redis. */
  readonly sqlite: boolean
  readonly workMs: number
  readonly increments: number
}

/** Thrown for an invalid command line. */
export class UsageError extends Error {}

export const HELP = `usage: npm run demo [-- [story] [options]]

  (default)   two workers take turns on a lock; four workers increment a
              counter, without the lock and with it; a holder re-enters
  story       three ways in which a plain SET NX lock fails, and what Holdfast
              does instead (needs Redis)

  --url URL        use this Redis, database or ZooKeeper instead of starting a
                   private Redis (default: REDIS_URL). Existing data is not touched
  --sqlite         use no server, and keep the locks in a temporary SQLite file
  --memory         use no server, and run all workers in this process
  --work-ms N      how long each of the two workers holds the lock (default: 3000)
  --increments N   increments per worker (default: 250)
  --help           print this help

Exit codes: 0 success, 1 the lock or the demo failed, 64 invalid arguments,
69 no server, 130 and 143 interrupted.`

const OPTIONS = {
  url: { type: 'string' },
  sqlite: { type: 'boolean', default: false },
  memory: { type: 'boolean', default: false },
  'work-ms': { type: 'string', default: '3000' },
  increments: { type: 'string', default: '250' },
  help: { type: 'boolean', short: 'h', default: false },
} as const

const STORE_FLAGS = ['memory', 'sqlite', 'url'] as const

/** @throws UsageError */
export function readArguments(args: readonly string[], env: NodeJS.ProcessEnv): DemoArguments {
  const { values, positionals } = asUsageError(() =>
    parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true }),
  )
  const [firstArgument, secondArgument] = positionals
  const unknownArgument =
    firstArgument === 'story' || firstArgument === 'help' ? secondArgument : firstArgument
  if (unknownArgument !== undefined) throw new UsageError(`unknown argument '${unknownArgument}'`)
  const command =
    values.help || firstArgument === 'help' ? 'help' : firstArgument === 'story' ? 'story' : 'demo'

  const { memory, sqlite } = values
  const [storeFlag, secondStoreFlag] = STORE_FLAGS.filter((flag) => (values[flag] ?? false) !== false)
  if (secondStoreFlag !== undefined)
    throw new UsageError(`use either --${String(storeFlag)} or --${secondStoreFlag}, not both`)
  const envUrl = sqlite || env['REDIS_URL'] === '' ? undefined : env['REDIS_URL']
  const url = memory ? 'memory:demo' : (values.url ?? envUrl)
  if (url !== undefined) asUsageError(() => describeAddress(url))
  if (command === 'story' && (sqlite || !/^rediss?:\/\//.test(url ?? 'redis://')))
    throw new UsageError('the story needs a redis:// or rediss:// server')

  return {
    command,
    url,
    sqlite,
    workMs: parseInteger('--work-ms', values['work-ms'], 600_000),
    increments: parseInteger('--increments', values.increments, 100_000),
  }
}

/** Rethrows an error of `parse` as a `UsageError` with only the first sentence of the message. */
function asUsageError<T>(parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    throw new UsageError((error as Error).message.split(/\.\s|\n/)[0])
  }
}

function parseInteger(flag: string, text: string, max: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : NaN
  if (value >= 1 && value <= max) return value
  throw new UsageError(`${flag} must be a whole number from 1 to ${max}, but is '${text}'`)
}
