import { UnavailableError } from 'holdfast'
import { log } from './output/print.ts'

/**
 * Runs the repeated queries of a command such as `top` or `wait`. After the first query has succeeded, a
 * server outage is reported but does not end the command.
 */
export class Poller {
  readonly #onOutage: (message: string) => void
  #state: 'initial' | 'available' | 'unavailable' = 'initial'

  /** `onOutage` is called once at the start of each outage. */
  constructor(onOutage: (message: string) => void = log) {
    this.#onOutage = onOutage
  }

  /**
   * Returns the query's result, or the `UnavailableError` during an outage.
   * @throws if the first poll fails, which usually means that permissions are missing
   */
  async poll<T>(query: Promise<T>): Promise<T | UnavailableError> {
    try {
      const result = await query
      this.#state = 'available'
      return result
    } catch (error) {
      if (this.#state === 'initial' || !(error instanceof UnavailableError)) throw error
      if (this.#state === 'available') this.#onOutage(`${error.message}. Trying again`)
      this.#state = 'unavailable'
      return error
    }
  }
}
