import { UnavailableError } from 'holdfast'
import { say } from './output/print.js'

/** The looks of a command that goes on through outages, once the server has answered it. */
export class Looks {
  readonly #tell: (message: string) => void
  #state: 'new' | 'answered' | 'away' = 'new'

  /** `tell` hears of each outage once. */
  constructor(tell: (message: string) => void = say) {
    this.#tell = tell
  }

  /** What a look has found, or why the server did not say. @throws if the first one fails: most likely rights are missing */
  async outcomeOf<T>(look: Promise<T>): Promise<T | UnavailableError> {
    try {
      const found = await look
      this.#state = 'answered'
      return found
    } catch (error) {
      if (this.#state === 'new' || !(error instanceof UnavailableError)) throw error
      if (this.#state === 'answered') this.#tell(`${error.message}. Trying again`)
      this.#state = 'away'
      return error
    }
  }
}
