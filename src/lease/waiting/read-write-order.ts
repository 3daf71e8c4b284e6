import type { Clock, Timer } from '../../util/clock.js'
import { defer } from '../../util/defer.js'
import type { LockCall } from './lock-call.js'
import { Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'

/** Once a writer in this process has waited this long, new readers in this process must wait for it. */
const HOLD_BACK_DELAY_MS = 50
/**
 * The longest time that a writer waits before new readers must wait for it. That time starts at
 * `HOLD_BACK_DELAY_MS`, and doubles whenever blocking readers does not get the writer the lock.
 */
const MAX_HOLD_BACK_DELAY_MS = 5_000
/**
 * How long new readers stay blocked after the last local reader has released. If the writer does not get the
 * lock in this time, another process is assumed to hold it.
 */
const WRITER_GRACE_MS = 50
/**
 * How long new readers stay blocked for a writer while none of the active readers releases. After this time
 * new readers are admitted again, and the writer relies on its reservation in the store.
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
  /**
   * Whether waiting readers go before the next writer. Set when a local write lock ends, and cleared once a
   * reader has made an attempt.
   */
  #isReadersTurn = false
  #completedWriteCount = 0
  /** The time from which new readers are held back. */
  #holdBackFromMs = Infinity
  #holdBackDelayMs = HOLD_BACK_DELAY_MS
  #holdBackTimer: Timer | undefined
  /**
   * The latest time until which new readers are blocked for a waiting writer, even if active readers keep
   * releasing.
   */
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
   * Records that a reader found the lock busy, which lets waiting writers go next. `writesBefore` is the
   * value of `completedWrites` when the reader's attempt began. If another write has ended since then, the
   * readers keep their priority.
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
   * Makes a writer wait after a local write has ended, until a waiting reader has made an attempt. Returns
   * undefined if the writer need not wait.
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

  // Wakes the waiting readers or writers after the release command has been sent, which happens later in this
  // tick.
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
