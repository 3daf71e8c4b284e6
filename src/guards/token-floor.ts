import { StaleTokenError } from '../errors.js'
import { describeValue } from '../util/errors.js'
import { warnOfInvisibleCharacter } from '../util/invisible-characters.js'
import { assertString } from '../options/option-checks.js'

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
   * Checks a fencing token before an access. The token is accepted if it is at least as high as every earlier
   * one, and then becomes the new `floor`.
   * @throws StaleTokenError if the token is lower than the floor
   * @throws TypeError or RangeError if the token is not an integer from 1 to 2^53−1
   * @example
   * ```ts
   * const floor = new TokenFloor('printer')
   * floor.pass(8)
   * floor.pass(7) // Throws StaleTokenError.
   * ```
   */
  pass(token: number): void {
    if (checkToken(token) < this.#highestToken)
      throw new StaleTokenError(this.resource, token, this.#highestToken)
    this.#highestToken = token
  }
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
