import { WrongTypeError, type Holdfast, type LockInUse } from 'holdfast'
import { CODES, Exit } from './exit.js'
import { isWatched } from './output/print.js'
import { quoted, span } from './output/text.js'

const ATTEMPTS = 3

/** Returns the held locks that match a glob, sorted by name. */
export async function allLocks(
  holdfast: Holdfast,
  pattern: string | undefined,
): Promise<readonly LockInUse[]> {
  const locks: LockInUse[] = []
  for await (const lock of holdfast.locks({ pattern })) locks.push(lock)
  return locks.sort((one, other) => (one.name < other.name ? -1 : 1))
}

/** Returns the lock with this name, or undefined if it is free. @throws Exit if the name holds other data */
export async function findLock(holdfast: Holdfast, name: string): Promise<LockInUse | undefined> {
  // What seems to be other data may be a lock that was acquired between the two reads.
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    const [lock] = await allLocks(holdfast, name.replace(/[\\*?[\]^]/g, '\\$&'))
    if (lock !== undefined || !(await holdsOtherData(holdfast, name))) return lock
  }
  throw await otherData(holdfast, name)
}

/** The error for a free lock. On a terminal, `where` has been printed already. */
export function notHeld(name: string, where: string): Exit {
  return new Exit(CODES.busy, `Nobody holds ${quoted(name)}${isWatched() ? '' : ` (${where})`}`)
}

/** The error for a name whose data Holdfast did not write as a lock. The value may be a secret, and is not shown. */
async function otherData(holdfast: Holdfast, name: string): Promise<Exit> {
  // A mutex treats any Redis string as its holder, which gives us the TTL.
  const string = await holdfast
    .mutex(name)
    .holder()
    .catch(() => undefined)
  const start = `${quoted(name)} does not hold a lock of Holdfast, but`
  if (string === undefined)
    return new Exit(CODES.unavailable, `${start} other data. Check the name and --prefix`)
  const expiry = string.remaining === Infinity ? 'never expires' : `expires in ${span(string.remaining)}`
  return new Exit(
    CODES.unavailable,
    `${start} a string that ${expiry}. It may be another program's SET NX lock`,
  )
}

/** A semaphore without holders is not a lock either, but it is ours, and free. */
async function holdsOtherData(holdfast: Holdfast, name: string): Promise<boolean> {
  try {
    await holdfast.lock(name).isLocked()
    return false
  } catch (error) {
    if (!(error instanceof WrongTypeError)) return false
    return holdfast
      .permitSemaphore(name)
      .acquired()
      .then(
        () => false,
        () => true,
      )
  }
}
