import type { ForeignReply } from '../../engine/operations.js'
import { ClosedError, WrongTypeError } from '../../errors.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { typeOf, type Target } from '../targets/target.js'

/** Who holds a lock. */
export interface Holders {
  /** -1: the key has no TTL. */
  readonly ttlMs: number
  /** Owner → hold count; never empty. */
  readonly holders: ReadonlyMap<string, number>
}

/**
 * Fetches the holders; undefined if the lock is free. @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function inspectHolders(runtime: LockRuntime, target: Target): Promise<Holders | undefined> {
  if (runtime.closed) throw new ClosedError(target.displayName)
  const operation = typeOf(target).inspect(target)
  if (operation === undefined) return undefined
  const reply = await runtime.commands.query(operation, target.displayName)
  if (reply.outcome === 'foreign') throw wrongLockTypeError(target, reply)
  return reply.outcome === 'held' ? reply : undefined
}

/** Removes the lock's current holders, but no later ones. @throws UnavailableError, WrongTypeError */
export async function forceRelease(runtime: LockRuntime, target: Target): Promise<boolean> {
  const current = await inspectHolders(runtime, target)
  if (current === undefined) return false
  const operation = typeOf(target).force(target, [...current.holders.keys()])
  if (operation === undefined) return false
  const reply = await runtime.commands.query(operation, target.displayName)
  if (reply.outcome === 'foreign') throw wrongLockTypeError(target, reply)
  return reply.outcome !== 'none'
}

/**
 * Fetches the highest token that a fenced lock has issued, or 0 if there is none yet.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function highestToken(runtime: LockRuntime, target: Target): Promise<number> {
  if (runtime.closed) throw new ClosedError(target.displayName)
  const reply = await runtime.commands.query({ op: 'fenced.token', name: target.name }, target.displayName)
  if (reply.outcome === 'badToken') throw invalidTokenError(target, reply.key)
  return reply.token
}

/**
 * Ensures that the next token is higher than `floor`. Resolves to the value that the next token will exceed.
 * @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function raiseToken(runtime: LockRuntime, target: Target, floor: number): Promise<number> {
  if (runtime.closed) throw new ClosedError(target.displayName)
  const reply = await runtime.commands.query(
    { op: 'fenced.raise', name: target.name, floor },
    target.displayName,
  )
  if (reply.outcome === 'badToken') throw invalidTokenError(target, reply.key)
  return reply.token
}

/** The error for a token key whose value cannot be incremented. */
export function invalidTokenError(target: Target, key: string): WrongTypeError {
  return new WrongTypeError(
    target.displayName,
    key,
    'a valid fencing token counter (an integer below 2^53−1)',
  )
}

/** The error for a lock name that holds data of another type. */
export function wrongLockTypeError(target: Target, { found }: ForeignReply): WrongTypeError {
  return new WrongTypeError(
    target.displayName,
    target.name,
    found === undefined ? typeOf(target).expectedData : { found },
  )
}
