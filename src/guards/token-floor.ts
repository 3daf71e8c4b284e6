import { StaleTokenError } from '../errors.ts'
import { tokenOf, type GuardedLease } from './fence.ts'

/**
 * Stops a stale lock holder from accessing a resource that is managed by a single process.
 *
 * It keeps the highest fencing token seen so far (the floor) in memory, and rejects lower tokens.
 *
 * Call `pass` before every access, including reads. Otherwise a stale holder could write between the new
 * holder's read and write, and that update would be lost.
 *
 * @category Protect data from a stale holder
 * @example
 * ```ts
 * const floor = new TokenFloor('report')
 * let report = ''
 *
 * function save(token: number, text: string): void {
 *   floor.pass(token) // Throws StaleTokenError if a higher token has been seen.
 *   report = text
 * }
 * ```
 */
export class TokenFloor {
  /** The name of the protected resource, used in error messages. */
  readonly resource: string
  #highestToken = 0

  /** Creates a guard for the named resource. It has seen no token yet, so it accepts any token at first. */
  constructor(resource: string) {
    this.resource = resource
  }

  /** The highest token accepted so far, or 0 if there is none. */
  get floor(): number {
    return this.#highestToken
  }

  /**
   * Checks a lease or its fencing token before an access. The token is accepted if it is at least as high as
   * every earlier one, and then becomes the new `floor`.
   * @throws StaleTokenError if the token is lower than the floor
   * @throws LeaseLostError or NotHeldError if the lease is known to have ended
   * @throws TypeError or RangeError if the token is not an integer from 1 to 2^53−1
   * @example
   * ```ts
   * const floor = new TokenFloor('printer')
   * floor.pass(8)
   * floor.pass(7) // Throws StaleTokenError.
   * ```
   */
  pass(leaseOrToken: GuardedLease | number): void {
    const token = tokenOf(leaseOrToken)
    if (token < this.#highestToken) throw new StaleTokenError(this.resource, token, this.#highestToken)
    this.#highestToken = token
  }
}
