import { UnavailableError } from 'holdfast'
import { log } from './output/print.js'

/** The looks of a command that goes on through outages, once the server has answered it. */
export class Poller {
  readonly #onOutage: (message: string) => void
  #state: 'initial' | 'available' | 'unavailable' = 'initial'

  /** `tell` hears of each outage once. */
  constructor(onOutage: (message: string) => void = log) {
    this.#onOutage = onOutage
  }

  /** What a look has found, or why the server did not say. @throws if the first one fails: most likely rights are missing */
  async poll<T>(query: Promise<T>): Promise<T | UnavailableError> {
    try {
      const found = await query
      this.#state = 'available'
      return found
    } catch (error) {
      if (this.#state === 'initial' || !(error instanceof UnavailableError)) throw error
      if (this.#state === 'available') this.#onOutage(`${error.message}. Trying again`)
      this.#state = 'unavailable'
      return error
    }
  }
}
