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
  return locks.sort((one, other) => (one.name < other.name ? -1 : 1))
}

/** Returns the held lock with exactly this name. Its holders' processes are found by a scan. */
export async function lockNamed(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  const [lock] = await listLocks(holdfast, name.replace(/[\\*?[\]^]/g, '\\$&'))
  return lock
}

/** Returns the lock with this name, or undefined if it is free. @throws Exit if the name holds other data */
export async function findLock(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  // What seems to be other data may be a lock that was acquired between the two reads.
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const lock = await lockNamed(holdfast, name)
    if (lock !== undefined || !(await holdsOtherData(holdfast, name))) return lock
  }
  throw await wrongTypeError(holdfast, name)
}

/** The error for a free lock. On a terminal, `where` has been printed already. */
export function notHeldError(name: string, where: string): Exit {
  return new Exit(EXIT_CODES.busy, `Nobody holds ${quoted(name)}${isInteractive() ? '' : ` (${where})`}`)
}

/** The error for a name whose data is not one of our locks. The value may be a secret, so it is not shown. */
async function wrongTypeError(holdfast: Holdfast, name: string): Promise<Exit> {
  const ttl = await ttlOfString(holdfast, name)
  const start = `${quoted(name)} does not hold a Holdfast lock, but`
  if (ttl === undefined)
    return new Exit(EXIT_CODES.unavailable, `${start} other data. Check the name and --prefix`)
  const expiry = ttl === Infinity ? 'never expires' : `expires in ${formatDuration(ttl)}`
  return new Exit(EXIT_CODES.unavailable, `${start} a string that ${expiry}. ${SET_NX_HINT}`)
}

/** Whether the name holds data that is not a lock. A number counts as free, because that is how a semaphore without holders is stored. */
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

/** The TTL in milliseconds if the name is a Redis string. A mutex treats any string as its holder. */
async function ttlOfString(holdfast: Holdfast, name: string): Promise<number | undefined> {
  const holder = await holdfast
    .mutex(name)
    .holder()
    .catch(() => undefined)
  return holder?.remaining
}
