import { StaleTokenError } from '../errors.js'
import { describeValue } from '../util/errors.js'

/**
 * Protects a resource that only one process accesses from a stale lock holder. It keeps the highest fencing
 * token seen so far (the floor) in memory, and rejects lower tokens.
 *
 * Call `pass` before every access, including reads. Otherwise a stale holder could write between the new
 * holder's read and write, and that update would be lost.
 *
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
  #floor = 0

  /** Creates a floor of 0, which accepts any token. */
  constructor(resource: string) {
    this.resource = resource
  }

  /** The highest token accepted so far, or 0 if there is none. */
  get floor(): number {
    return this.#floor
  }

  /**
   * Accepts a token that is at least as high as the floor, and raises the floor to it.
   * @throws StaleTokenError if the token is lower than the floor
   * @throws TypeError or RangeError if the token is not an integer from 1 to 2^53−1
   */
  pass(token: number): void {
    if (checkToken(token) < this.#floor) throw new StaleTokenError(this.resource, token, this.#floor)
    this.#floor = token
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
  if (typeof name !== 'string')
    throw new TypeError(`The name of what is guarded must be a string, but is ${describeValue(name)}`)
  if (name !== '' && name.isWellFormed()) return name
  throw new RangeError(`The name of what is guarded must be valid Unicode and not empty`)
}
