import { createHash } from 'node:crypto'
import { isError } from '../../../util/errors.js'

/** What is known of the way to one server: whether it keeps prepared statements apart for each of its clients. */
export class PreparedStatements {
  readonly #names = new Map<string, string>()
  #enabled = true

  /** The name for a statement; undefined: it has to be planned anew each time. One name never stands for two statements. */
  nameOf(text: string): string | undefined {
    if (!this.#enabled) return undefined
    const known = this.#names.get(text)
    if (known !== undefined) return known
    const name = `holdfast_${createHash('sha256').update(text).digest('hex').slice(0, 32)}`
    this.#names.set(text, name)
    return name
  }

  /**
   * Whether a statement failed only since its name was not there, or was there already: behind a pooler the next one may go to another
   * server process. Then it was surely not executed, and none has a name from now on.
   */
  disableIfLost(error: unknown): boolean {
    const code: unknown = isError(error) ? Reflect.get(error, 'code') : undefined
    if (code !== UNKNOWN_STATEMENT && code !== DUPLICATE_STATEMENT && code !== PLAN_OUTDATED) return false
    this.#enabled = false
    return true
  }
}

const UNKNOWN_STATEMENT = '26000'
const DUPLICATE_STATEMENT = '42P05'
/** The table was changed, and the server does not plan anew under that name. */
const PLAN_OUTDATED = '0A000'
