import type { Clock } from '../../../clock.js'
import { countSendings, noteSendTimes, type Delivery } from '../../delivery.js'
import type { Manner } from '../table.js'

/** Notes when the statements of one operation leave. Only those that write count as a sending of it. */
export class Sending {
  readonly #delivery: Delivery
  readonly #clock: Clock
  /** Some of what is asked for is proved by the first statement, and some by later ones. */
  readonly #renewing: boolean
  /** Nothing of it was sent before this operation, whose last look is that on which it was decided. */
  readonly #first: boolean
  #noted = false
  #written = false

  constructor(delivery: Delivery, clock: Clock, renewing = false) {
    this.#delivery = delivery
    this.#clock = clock
    this.#renewing = renewing
    this.#first = delivery.sends === 0
  }

  looking(): Manner {
    return { delivery: this.#delivery, urgent: this.#renewing, onSend: this.#note }
  }

  /** A statement that looks and writes at once. */
  acting(): Manner {
    const onSend = (): void => {
      this.#note()
      this.#count()
    }
    return { delivery: this.#delivery, urgent: this.#renewing, onSend }
  }

  /** The write of what was decided by a look: its ends were reckoned from the time of that. */
  writing(): Manner {
    return { delivery: this.#delivery, urgent: this.#renewing, onSend: this.#count }
  }

  readonly #count = (): void => {
    if (!this.#written) countSendings(this.#delivery, 1)
    this.#written = true
  }

  readonly #note = (): void => {
    const nowMs = this.#clock.now()
    const proves = this.#first && !(this.#renewing && this.#noted)
    noteSendTimes(this.#delivery, proves ? nowMs : this.#delivery.firstSentAtMs, nowMs)
    this.#noted = true
  }
}
