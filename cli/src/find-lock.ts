import { WrongTypeError, type Holdfast, type LockInUse } from 'holdfast'
import { EXIT_CODES, Exit } from './exit.js'
import { isInteractive, logIfInteractive } from './output/print.js'
import { quoted, formatDuration } from './output/text.js'

const MAX_ATTEMPTS = 3
const SET_NX_HINT = "It may be another program's SET NX lock"

/** Returns the held locks that match a glob, sorted by name. */
export async function listLocks(
  holdfast: Holdfast,
  pattern: string | undefined,
): Promise<readonly LockInUse[]> {
  const locks: LockInUse[] = []
  for await (const lock of holdfast.locks({ pattern })) locks.push(lock)
  return locks.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Returns the held lock with exactly this name. Its holders' processes are found by a scan. */
export async function lockNamed(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  const [lock] = await listLocks(holdfast, name.replace(/[\\*?[\]^]/g, '\\$&'))
  return lock
}

/** Returns the lock with this name, or undefined if it is free. @throws Exit if the name holds other data */
export async function findLock(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  // Retry, because a lock that was acquired between the two reads looks like unrelated data.
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const lock = await lockNamed(holdfast, name)
    if (lock !== undefined || !(await holdsOtherData(holdfast, name))) return lock
  }
  throw await wrongTypeError(holdfast, name)
}

/**
 * Returns the error for a lock that is not held. `where` describes the store; it is omitted on a terminal,
 * where it has already been printed.
 */
export function notHeldError(name: string, where: string): Exit {
  return new Exit(EXIT_CODES.busy, `Nobody holds ${quoted(name)}${isInteractive() ? '' : ` (${where})`}`)
}

/** The error for a name whose data is not one of our locks. The value may be a secret, so it is not shown. */
async function wrongTypeError(holdfast: Holdfast, name: string): Promise<Exit> {
  const ttl = await ttlOfString(holdfast, name)
  const messageStart = `${quoted(name)} does not hold a Holdfast lock, but`
  if (ttl === undefined)
    return new Exit(EXIT_CODES.unavailable, `${messageStart} other data. Check the name and --prefix`)
  const expiry = ttl === Infinity ? 'never expires' : `expires in ${formatDuration(ttl)}`
  return new Exit(EXIT_CODES.unavailable, `${messageStart} a string that ${expiry}. ${SET_NX_HINT}`)
}

/**
 * Whether the name holds data that is not a lock. Returns false for a numeric value, because a semaphore
 * without holders is stored as a number.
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
 * Returns the TTL in milliseconds if the name is a Redis string. It reads the string as a mutex, which
 * accepts any value as its holder.
 */
async function ttlOfString(holdfast: Holdfast, name: string): Promise<number | undefined> {
  const holder = await holdfast
    .mutex(name)
    .holder()
    .catch(() => undefined)
  return holder?.remaining
}
