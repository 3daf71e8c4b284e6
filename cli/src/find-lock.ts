import { WrongTypeError, type Holdfast, type JobStatus, type LockInUse } from 'holdfast'
import { globEscape } from '../../src/util/glob.ts'
import { EXIT_CODES, Exit } from './exit.ts'
import { isInteractive, logIfInteractive } from './output/print.ts'
import { quoted, formatDuration } from './output/text.ts'

const MAX_ATTEMPTS = 3
const SET_NX_HINT = "It may be another program's SET NX lock"

/** Returns the held locks that match a glob, sorted by name. */
export async function listLocks(
  holdfast: Holdfast,
  pattern: string | undefined,
): Promise<readonly LockInUse[]> {
  const locks = await Array.fromAsync(holdfast.locks({ pattern }))
  return locks.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Returns the held lock with exactly this name, or undefined. Scans the store to identify the processes that
 * hold the lock.
 */
export async function lockNamed(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  const [lock] = await listLocks(holdfast, globEscape(name))
  return lock
}

/** Returns the job with exactly this name, or undefined if there is none or it cannot be read. */
export async function jobNamed(holdfast: Holdfast, name: string): Promise<JobStatus | undefined> {
  const [job] = await holdfast.jobs({ pattern: globEscape(name) }).catch(() => [])
  return job
}

/** The command may be pasted into a shell. A name may come from an end user, so only a plain one is included. */
function jobHint(name: string): string {
  const argument = /^(?!-)[\w:./-]+$/.test(name) ? quoted(name) : 'NAME'
  return `See its last run with "holdfast jobs ${argument}", or add --reset to let it run again`
}

/**
 * Returns the lock with this name, or undefined if the lock is free.
 * @throws Exit if the data stored under this name is not a lock
 */
export async function findLock(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  // Each attempt first looks for a lock, and then checks whether the key contains other data. A lock that is
  // acquired between these two reads looks like other data, so retry before reporting an error.
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const lock = await lockNamed(holdfast, name)
    if (lock !== undefined || !(await holdsOtherData(holdfast, name))) return lock
  }
  throw await wrongTypeError(holdfast, name)
}

/**
 * Returns the error for a lock that is not held. The message names the store (`storeDescription`) only in
 * non-interactive use, because on a terminal the store has already been printed.
 */
export async function notHeldError(
  holdfast: Holdfast,
  name: string,
  storeDescription: string,
): Promise<Exit> {
  const hint =
    (await jobNamed(holdfast, name)) === undefined ? '' : `. It is a scheduled job. ${jobHint(name)}`
  return new Exit(
    EXIT_CODES.busy,
    `Nobody holds ${quoted(name)}${isInteractive() ? '' : ` (${storeDescription})`}${hint}`,
  )
}

/**
 * Builds the error for a key that contains something other than a Holdfast lock. The message omits the stored
 * value, which may be a secret.
 */
async function wrongTypeError(holdfast: Holdfast, name: string): Promise<Exit> {
  const job = /^holdfast_tick:(.+?)(?::holdfast_run)?$/s.exec(name)?.[1]
  if (job !== undefined)
    return new Exit(EXIT_CODES.unavailable, `${quoted(name)} is a record of a scheduled job. ${jobHint(job)}`)
  const ttl = await ttlOfString(holdfast, name)
  const messageStart = `${quoted(name)} does not hold a Holdfast lock. It holds`
  if (ttl === undefined)
    return new Exit(EXIT_CODES.unavailable, `${messageStart} other data. Check the name and --prefix`)
  const expiry = ttl === Infinity ? 'never expires' : `expires in ${formatDuration(ttl)}`
  return new Exit(EXIT_CODES.unavailable, `${messageStart} a string that ${expiry}. ${SET_NX_HINT}`)
}

/**
 * Returns whether the key `name` contains data that is not a lock. A numeric value does not count, because a
 * semaphore without holders is stored as a number.
 */
async function holdsOtherData(holdfast: Holdfast, name: string): Promise<boolean> {
  try {
    await holdfast.lock(name).isLocked()
    return false
  } catch (error) {
    if (!(error instanceof WrongTypeError)) return false
  }
  try {
    await holdfast.permitSemaphore(name).acquired()
  } catch {
    return true
  }
  const ttl = isInteractive() ? await ttlOfString(holdfast, name) : undefined
  if (ttl !== undefined && ttl !== Infinity)
    logIfInteractive(`${quoted(name)} holds a number that expires in ${formatDuration(ttl)}. ${SET_NX_HINT}`)
  return false
}

/**
 * Returns the TTL in milliseconds of the key `name`, if the key is a Redis string. The key is read through
 * the mutex API, because a mutex treats any string value as the id of its holder.
 */
async function ttlOfString(holdfast: Holdfast, name: string): Promise<number | undefined> {
  const holder = await holdfast
    .mutex(name)
    .holder()
    .catch(() => undefined)
  return holder?.remaining
}
