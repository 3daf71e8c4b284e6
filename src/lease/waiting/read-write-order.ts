import type { Clock, Timer } from '../../util/clock.js'
import { defer } from '../../util/defer.js'
import type { LockCall } from './lock-call.js'
import { Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'

/** A local writer that has waited this long holds back new local readers. */
const HOLD_BACK_DELAY_MS = 50
/**
 * The upper limit for `HOLD_BACK_DELAY_MS`. The delay doubles whenever holding back readers fails to get a
 * writer the lock.
 */
const MAX_HOLD_BACK_DELAY_MS = 5_000
/** If a writer does not get the lock this soon after the last local reader left, another process has it. */
const WRITER_GRACE_MS = 50
/**
 * If no active reader releases for this long, new readers are admitted again. If readers are slower than
 * that, the writer relies on its reservation in the store.
 */
const READER_STALL_TIMEOUT_MS = 1_000

/** The time limits and callbacks of a {@link ReadWriteOrder}. */
export interface ReadWriteOrderConfig {
  readonly clock: Clock
  /** The maximum time for which new readers are held back without a break. */
  readonly maxHoldBackMs: number
  /** The maximum time that a writer waits for the reply to a reader's attempt. */
  readonly attemptTimeoutMs: number
  /** Makes the waiting local readers or writers try again. */
  wakeWaiters(side: 'read' | 'write'): void
  /** Called when no caller of this process holds the lock or waits for it. */
  onIdle(): void
}

/**
 * Orders one process's readers and writers of a read/write lock, so that neither side starves. A writer that
 * has waited for a while holds back new readers until the active readers have released and it has had a
 * chance. After a write, waiting readers go before the next writer. Holding back also ends if no active
 * reader releases, because the active readers may be waiting for one that is held back.
 *
 *     open ──a writer has waited 50 ms──▶ holding back ──no writer waits, or a timeout──▶ open
 */
export class ReadWriteOrder {
  readonly #config: ReadWriteOrderConfig
  #activeReaderCount = 0
  #activeWriterCount = 0
  readonly #waitingReaders = new Set<LockCall>()
  readonly #waitingWriters = new Set<LockCall>()
  /** Whether the last local hold was a write and no waiting reader has had a chance since. */
  #isReadersTurn = false
  #completedWriteCount = 0
  /** The time from which new readers are held back. */
  #holdBackFromMs = Infinity
  #holdBackDelayMs = HOLD_BACK_DELAY_MS
  #holdBackTimer: Timer | undefined
  /** When holding back ends at the latest, even if readers keep leaving. */
  #holdBackDeadlineMs = 0
  readonly #heldBackReaders: Sleepers<LockCall, 'resume'>
  readonly #yieldingWriters: Sleepers<LockCall, 'resume'>

  constructor(config: ReadWriteOrderConfig) {
    this.#config = config
    this.#heldBackReaders = new Sleepers(config.clock)
    this.#yieldingWriters = new Sleepers(config.clock)
  }

  /** The number of write locks that callers in this process have released or lost. */
  get completedWrites(): number {
    return this.#completedWriteCount
  }

  /** Counts a local reader or writer as active until its hold ends. */
  recordGrant(side: 'read' | 'write', hold: Hold): void {
    if (side === 'read') this.#activeReaderCount += 1
    else this.#activeWriterCount += 1
    if (side === 'read') this.#endReadersTurn()
    hold.onceEnded(() => {
      if (side === 'read') this.#onReadEnded()
      else this.#onWriteEnded()
    })
  }

  /** Counts a reader that found the lock busy as waiting, until its call ends. */
  addWaitingReader(call: LockCall): void {
    if (this.#waitingReaders.has(call)) return
    this.#waitingReaders.add(call)
    call.onceEnded(() => {
      this.#waitingReaders.delete(call)
      if (this.#waitingReaders.size === 0) this.#endReadersTurn()
      this.#notifyIfIdle()
    })
  }

  /**
   * Ends the readers' turn after a reader found the lock busy. `writesBefore` is `completedWrites` at the
   * start of its attempt: if another write has ended since, the readers keep their turn.
   */
  recordReaderRefusal(writesBefore: number): void {
    if (writesBefore >= this.#completedWriteCount) this.#endReadersTurn()
  }

  /** Counts a writer that found the lock busy as waiting, until its call ends. */
  addWaitingWriter(call: LockCall): void {
    if (this.#waitingWriters.has(call)) return
    if (this.#waitingWriters.size === 0) this.#holdBackFromMs = this.#now() + this.#holdBackDelayMs
    this.#waitingWriters.add(call)
    call.onceEnded(() => {
      this.#waitingWriters.delete(call)
      if (this.#waitingWriters.size === 0) this.#resetHoldBack()
      this.#notifyIfIdle()
    })
  }

  /**
   * Returns whether new readers must wait for a local writer. Starts holding back if a writer has waited long
   * enough.
   */
  holdsBackReaders(): boolean {
    if (this.#waitingWriters.size === 0 || this.#isReadersTurn) return false
    if (this.#holdBackTimer !== undefined) return true
    if (this.#now() < this.#holdBackFromMs) return false
    this.#holdBackDeadlineMs = this.#now() + this.#config.maxHoldBackMs
    this.#holdBackFor(this.#activeReaderCount === 0 ? WRITER_GRACE_MS : this.#stallTimeoutMs())
    return true
  }

  /** Waits until readers are admitted again, or until the call times out or is interrupted. */
  async waitForAdmission(call: LockCall): Promise<void> {
    while (this.holdsBackReaders() && !call.fired && !call.overdue)
      await this.#heldBackReaders.sleep(call, call.remainingMs)
  }

  /**
   * After a write, waits until the next attempt of a queued reader is answered. Returns undefined if there is
   * no need to wait.
   */
  yieldToReaders(call: LockCall): Promise<void> | undefined {
    if (!this.#isReadersTurn || this.#activeWriterCount > 0 || this.#waitingReaders.size === 0)
      return undefined
    return this.#yieldingWriters
      .sleep(call, Math.min(this.#config.attemptTimeoutMs, call.remainingMs))
      .then(() => {
        this.#isReadersTurn = false
        this.#notifyIfIdle()
      })
  }

  #now(): number {
    return this.#config.clock.now()
  }

  #endReadersTurn(): void {
    this.#isReadersTurn = false
    this.#yieldingWriters.wakeAll('resume')
  }

  #onReadEnded(): void {
    this.#activeReaderCount -= 1
    if (this.#waitingWriters.size > 0) {
      if (this.#holdBackTimer !== undefined)
        this.#holdBackFor(this.#activeReaderCount === 0 ? WRITER_GRACE_MS : this.#stallTimeoutMs())
      if (this.#activeReaderCount === 0) this.#wakeAfterRelease('write')
    }
    this.#notifyIfIdle()
  }

  /** How long to wait for the next active reader to leave. */
  #stallTimeoutMs(): number {
    const remainingMs = Math.max(0, this.#holdBackDeadlineMs - this.#now())
    return Math.min(READER_STALL_TIMEOUT_MS, remainingMs)
  }

  #onWriteEnded(): void {
    this.#activeWriterCount -= 1
    this.#completedWriteCount += 1
    this.#isReadersTurn = this.#waitingReaders.size > 0
    if (this.#isReadersTurn) {
      this.#wakeAfterRelease('read')
      this.#heldBackReaders.wakeAll('resume')
    }
    this.#notifyIfIdle()
  }

  // The wake-up is deferred until the release has been sent, which happens later in this tick.
  #wakeAfterRelease(side: 'read' | 'write'): void {
    defer(() => {
      this.#config.wakeWaiters(side)
    })
  }

  #holdBackFor(ms: number): void {
    this.#holdBackTimer?.cancel()
    this.#holdBackTimer = this.#config.clock.setTimer(
      () => {
        // Holding back did not help: another process has the lock, or local readers are slow to leave.
        this.#holdBackDelayMs = Math.min(this.#holdBackDelayMs * 2, MAX_HOLD_BACK_DELAY_MS)
        this.#admitReaders()
        this.#notifyIfIdle()
      },
      ms,
      true,
    )
  }

  #resetHoldBack(): void {
    this.#holdBackDelayMs = HOLD_BACK_DELAY_MS
    this.#admitReaders()
    this.#holdBackFromMs = Infinity
  }

  #admitReaders(): void {
    this.#holdBackTimer?.cancel()
    this.#holdBackTimer = undefined
    this.#holdBackFromMs = this.#now() + this.#holdBackDelayMs
    this.#heldBackReaders.wakeAll('resume')
  }

  #notifyIfIdle(): void {
    const activeCount = this.#activeReaderCount + this.#activeWriterCount
    const waitingCount =
      this.#waitingReaders.size +
      this.#waitingWriters.size +
      this.#heldBackReaders.size +
      this.#yieldingWriters.size
    if (activeCount + waitingCount === 0) this.#config.onIdle()
  }
}
