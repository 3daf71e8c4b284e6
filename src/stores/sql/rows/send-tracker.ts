import type { Clock } from '../../../util/clock.js'
import { addSends, recordSendTimes, type Delivery } from '../../../engine/delivery.js'

/**
 * Keeps the delivery record of one operation accurate while its statements are shared and retried. The operation
 * counts as sent while one of its writes is in flight or may have taken effect.
 */
export class SendTracker {
  /** Whether an earlier attempt with this delivery may have taken effect. */
  readonly isRepeat: boolean
  /** Whether the operation is a renewal, which has priority when waiting for a connection. */
  readonly urgent: boolean
  /** Whether the operation renews several holds, which share one reply. */
  readonly isBatch: boolean
  readonly startedAtMs: number
  readonly #delivery: Delivery
  readonly #clock: Clock
  #hasSendTime = false
  #writeCount = 0

  /** `holdCount` is the number of holds to renew, or 0 if the operation is not a renewal. */
  constructor(delivery: Delivery, clock: Clock, holdCount = 0) {
    this.#delivery = delivery
    this.#clock = clock
    this.isRepeat = delivery.sends > 0
    this.urgent = holdCount > 0
    this.isBatch = holdCount > 1
    this.startedAtMs = clock.now()
  }

  get abandoned(): boolean {
    return this.#delivery.abandoned
  }

  /** Whether a write of this attempt is in flight or may have taken effect. */
  get hasWritten(): boolean {
    return this.#writeCount > 0
  }

  /**
   * Records that a statement that reads the database's clock is being sent. Leases expire relative to that reading,
   * so the holder's deadline counts from here. A batch may be decided by several statements, so it keeps the earliest
   * time.
   */
  recordClockRead(): void {
    const nowMs = this.#clock.now()
    const keepsFirstSendTime = this.isRepeat || (this.isBatch && this.#hasSendTime)
    recordSendTimes(this.#delivery, keepsFirstSendTime ? this.#delivery.firstSentAtMs : nowMs, nowMs)
    this.#hasSendTime = true
  }

  /** Records that a write is being sent. */
  recordWrite(): void {
    if (this.#writeCount++ === 0) addSends(this.#delivery, 1)
  }

  /** Records that a write that was sent has certainly had no effect. */
  recordNoWrite(): void {
    if (--this.#writeCount === 0) addSends(this.#delivery, -1)
  }
}

/** What a statement does: read the rows and the clock, write what was decided from such a read, or both at once. */
export type StatementRole = 'read' | 'write' | 'both'

/** Updates the send trackers of all operations that share one row of one statement. */
export class StatementTracker {
  readonly #trackers: readonly SendTracker[]
  readonly #role: StatementRole
  #isWriteRecorded = false

  constructor(requests: readonly { readonly tracker: SendTracker }[], role: StatementRole) {
    this.#trackers = requests.map(({ tracker }) => tracker)
    this.#role = role
  }

  get urgent(): boolean {
    return this.#trackers.some(({ urgent }) => urgent)
  }

  /**
   * Whether the row must be left out of the statement. A write must not carry the change of any abandoned operation.
   */
  get abandoned(): boolean {
    if (this.#role === 'read') return this.#trackers.every(({ abandoned }) => abandoned)
    return this.#trackers.some(({ abandoned }) => abandoned)
  }

  /** Called right before the statement is sent. */
  recordSend(): void {
    if (this.#role !== 'write') for (const tracker of this.#trackers) tracker.recordClockRead()
    if (this.#role === 'read' || this.#isWriteRecorded) return
    this.#isWriteRecorded = true
    for (const tracker of this.#trackers) tracker.recordWrite()
  }

  /** Called when the statement has certainly not written the row. */
  recordNoWrite(): void {
    if (this.#isWriteRecorded) for (const tracker of this.#trackers) tracker.recordNoWrite()
    this.#isWriteRecorded = false
  }
}
