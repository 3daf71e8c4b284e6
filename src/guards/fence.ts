/** Validates what a guard is given: a lease, or a resource's name and a fencing token. */
import { assertString } from '../options/option-checks.ts'
import { abbreviate } from '../util/abbreviate.ts'
import { describeValue } from '../util/errors.ts'
import { warnOfInvisibleCharacter } from '../util/invisible-characters.ts'

/** What a guard uses of a `FencedLease` or a leader's `Term`. */
export interface GuardedLease {
  /** The name of the lock. */
  readonly lock: string
  /** The fencing token. */
  readonly token: number
  /** Throws unless the lease is still held. */
  assertHeld(): void
}

/** What `SqlGuard` uses of the lease of a multi-lock whose members are all fenced. */
export interface GuardedMultiLease extends Omit<GuardedLease, 'token'> {
  /** The leases of the members. */
  readonly leases: readonly GuardedLease[]
}

/** A resource and the token that is presented for it. */
export type Fence = readonly [resource: string, token: number]

/**
 * Returns a fence for the lease, or for each member of a multi-lock. They are sorted by name, so that two
 * transactions cannot deadlock on their rows.
 * @throws the errors of {@link tokenOf}; RangeError if two members have the same name
 */
export function fencesOf(lease: GuardedLease | GuardedMultiLease): readonly Fence[] {
  if (!isLease(lease))
    throw new TypeError(`A guard needs a lease, or a name and a token, but got ${describeValue(lease)}`)
  // A multi-lock can be lost before its members are, through `maxHold`.
  lease.assertHeld()
  const members = 'leases' in lease ? lease.leases : [lease]
  const tokens = new Map(members.map((member) => [checkResource(member.lock), tokenOf(member)]))
  if (tokens.size < members.length)
    throw new RangeError(
      'A guard keeps one token for each name, but two members of this multi-lock share a name',
    )
  return [...tokens].sort(([left], [right]) => (left < right ? -1 : 1))
}

/**
 * Returns a valid token, given either that token or its lease.
 * @throws TypeError or RangeError; LeaseLostError or NotHeldError if the lease has ended
 */
export function tokenOf(subject: unknown): number {
  if (!isLease(subject)) return checkToken(subject)
  if (!('token' in subject))
    throw new TypeError(
      `The lease of '${abbreviate(subject.lock)}' has no fencing token. ` +
        ('leases' in subject
          ? 'Pass one of its members, from lease.leases'
          : 'Use fencedLock() for this lock'),
    )
  subject.assertHeld()
  return checkToken(subject.token)
}

/** Does not use `instanceof`, because the lease may come from another copy of the package. */
function isLease(value: unknown): value is Omit<GuardedLease, 'token'> {
  return typeof value === 'object' && value !== null && 'assertHeld' in value
}

/** Validates a fencing token: an integer from 1 to 2^53−1. @throws TypeError or RangeError */
export function checkToken(token: unknown): number {
  if (typeof token !== 'number')
    throw new TypeError(`A token must be a number, but is ${describeValue(token)}`)
  if (Number.isSafeInteger(token) && token > 0) return token
  throw new RangeError(`A token must be a whole number from 1 to 2^53−1, but is ${String(token)}`)
}

/** Validates the name of a guarded resource. @throws TypeError or RangeError */
export function checkResource(name: unknown): string {
  assertString(name, "The guarded resource's name")
  if (name === '' || !name.isWellFormed())
    throw new RangeError(`The guarded resource's name must be valid Unicode and not empty`)
  warnOfInvisibleCharacter(name)
  return name
}
