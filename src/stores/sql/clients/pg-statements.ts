import { createHash } from 'node:crypto'
import { isError } from '../../../util/errors.ts'

/**
 * Assigns names to the prepared statements for one server. Preparing is disabled once the server loses a statement, as
 * happens behind some poolers.
 */
export class PreparedStatements {
  readonly #names = new Map<string, string>()
  #enabled = true

  /**
   * Returns the prepared statement's name, or undefined if preparing is disabled. The name is a hash of the SQL, so
   * it never refers to two different statements.
   */
  nameOf(text: string): string | undefined {
    if (!this.#enabled) return undefined
    const cachedName = this.#names.get(text)
    if (cachedName !== undefined) return cachedName
    const name = `holdfast_${createHash('sha256').update(text).digest('hex').slice(0, 32)}`
    this.#names.set(text, name)
    return name
  }

  /**
   * Disables preparing and returns true if the error shows that a prepared statement is unknown, duplicated or
   * outdated. Behind a pooler, consecutive statements may reach different server processes. The failed statement has
   * not run.
   */
  disableIfLost(error: unknown): boolean {
    const code: unknown = isError(error) ? Reflect.get(error, 'code') : undefined
    if (code !== UNKNOWN_STATEMENT && code !== DUPLICATE_STATEMENT && code !== PLAN_OUTDATED_CODE)
      return false
    this.#enabled = false
    return true
  }
}

/**
 * Gives a statement a new name on one connection if its Parse fails there, for example because the table was missing.
 * pg then prepares the statement again. PgBouncer has already recorded the name by then, and closes a connection that
 * prepares a name twice.
 */
export class ConnectionStatements {
  readonly #preparedNames = new Map<string, string>()
  readonly #wasParsed: (localName: string) => boolean
  #failureCount = 0

  constructor(wasParsed: (localName: string) => boolean) {
    this.#wasParsed = wasParsed
  }

  /** Calls `send` with the name that the statement has on this connection. */
  async run<R>(name: string, send: (localName: string) => Promise<R>): Promise<R> {
    const preparedName = this.#preparedNames.get(name)
    if (preparedName !== undefined) return send(preparedName)
    const localName = `${name}_${String(this.#failureCount)}`
    try {
      const result = await send(localName)
      this.#preparedNames.set(name, localName)
      return result
    } catch (error) {
      if (this.#wasParsed(localName)) this.#preparedNames.set(name, localName)
      else this.#failureCount++
      throw error
    }
  }
}

const UNKNOWN_STATEMENT = '26000'
const DUPLICATE_STATEMENT = '42P05'
/** The error code for a prepared statement that can no longer run because its table was altered. */
const PLAN_OUTDATED_CODE = '0A000'
