import type { Clock, Timer } from '../../util/clock.js'
import { defer } from '../../util/defer.js'
import type { LockCall } from './lock-call.js'
import { Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'

/** Once a writer in this process has waited this long, new readers in this process must wait for it. */
const READER_BLOCK_DELAY_MS = 50
/**
 * The upper limit for how long a writer waits before new readers are blocked in its favour. The delay starts
 * at `READER_BLOCK_DELAY_MS`. It doubles each time readers were blocked but the writer still did not acquire
 * the lock.
 */
const MAX_READER_BLOCK_DELAY_MS = 5_000
/**
 * How long new readers stay blocked after the last local reader has released. If the writer does not get the
 * lock in this time, another process is assumed to hold it.
 */
const WRITER_GRACE_MS = 50
/**
 * While new readers are blocked for a waiting writer, some active reader must release the lock within this
 * time. Otherwise this process stops blocking new readers, and only the writer's reservation in the store
 * protects the writer from starving.
 */
const READER_STALL_TIMEOUT_MS = 1_000

/** The time limits and callbacks of a {@link ReadWriteOrder}. */
export interface ReadWriteOrderConfig {
  readonly clock: Clock
  /** The longest continuous time for which new readers are blocked in favour of a waiting writer. */
  readonly maxHoldBackMs: number
  /**
   * After a write, the next writer lets a waiting reader try to acquire the lock first. This is the maximum
   * time for which the writer waits for that reader's attempt.
   */
  readonly attemptTimeoutMs: number
  /** Makes this process's waiting readers or writers try to acquire the lock again. */
  wakeWaiters(side: 'read' | 'write'): void
  /** Called when no caller of this process holds the lock or waits for it. */
  onIdle(): void
}

/**
 * Orders one process's readers and writers of a read/write lock, so that neither side starves.
 * - Once a writer has waited for 50 ms, new readers are blocked. They stay blocked until the active readers
 *   have released and the writer has had time to acquire the lock.
 * - New readers are also unblocked if no active reader releases in time, because an active reader may be
 *   waiting for a blocked one.
 * - After a write, waiting readers go before the next writer.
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
  /** The time at which new readers start being blocked in favour of a waiting writer. */
  #blockReadersFromMs = Infinity
  #readerBlockDelayMs = READER_BLOCK_DELAY_MS
  #readerBlockTimer: Timer | undefined
  /**
   * The latest time until which new readers are blocked for a waiting writer, even if active readers keep
   * releasing.
   */
  #readerBlockDeadlineMs = 0
  readonly #blockedReaders: Sleepers<LockCall, 'resume'>
  readonly #yieldingWriters: Sleepers<LockCall, 'resume'>

  constructor(config: ReadWriteOrderConfig) {
    this.#config = config
    this.#blockedReaders = new Sleepers(config.clock)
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
   * Records that a reader tried to acquire the lock and found it busy. Writers then stop yielding to readers.
   * The refusal is ignored if a local writer released the lock during the reader's attempt. To detect that,
   * pass the value that `completedWrites` had when the attempt began.
   */
  recordReaderRefusal(completedWritesAtStart: number): void {
    if (completedWritesAtStart >= this.#completedWriteCount) this.#endReadersTurn()
  }

  /** Counts a writer that found the lock busy as waiting, until its call ends. */
  addWaitingWriter(call: LockCall): void {
    if (this.#waitingWriters.has(call)) return
    if (this.#waitingWriters.size === 0) this.#blockReadersFromMs = this.#now() + this.#readerBlockDelayMs
    this.#waitingWriters.add(call)
    call.onceEnded(() => {
      this.#waitingWriters.delete(call)
      if (this.#waitingWriters.size === 0) this.#resetReaderBlocking()
      this.#notifyIfIdle()
    })
  }

  /**
   * Returns whether new readers must wait for a writer in this process. If a writer has waited long enough,
   * this call starts blocking new readers.
   */
  holdsBackReaders(): boolean {
    if (this.#waitingWriters.size === 0 || this.#isReadersTurn) return false
    if (this.#readerBlockTimer !== undefined) return true
    if (this.#now() < this.#blockReadersFromMs) return false
    this.#readerBlockDeadlineMs = this.#now() + this.#config.maxHoldBackMs
    this.#blockNewReadersFor(this.#activeReaderCount === 0 ? WRITER_GRACE_MS : this.#stallTimeoutMs())
    return true
  }

  /** Waits until readers are admitted again, or until the call times out or is interrupted. */
  async waitForAdmission(call: LockCall): Promise<void> {
    while (this.holdsBackReaders() && !call.fired && !call.overdue)
      await this.#blockedReaders.sleep(call, call.remainingMs)
  }

  /**
   * Gives readers priority after a writer in this process has released the lock. Returns a promise that the
   * next writer must await, which resolves once a waiting reader has tried to acquire the lock. Returns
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
      if (this.#readerBlockTimer !== undefined)
        this.#blockNewReadersFor(this.#activeReaderCount === 0 ? WRITER_GRACE_MS : this.#stallTimeoutMs())
      if (this.#activeReaderCount === 0) this.#wakeAfterRelease('write')
    }
    this.#notifyIfIdle()
  }

  /** Returns how much longer new readers stay blocked if no active reader releases the lock. */
  #stallTimeoutMs(): number {
    const remainingMs = Math.max(0, this.#readerBlockDeadlineMs - this.#now())
    return Math.min(READER_STALL_TIMEOUT_MS, remainingMs)
  }

  #onWriteEnded(): void {
    this.#activeWriterCount -= 1
    this.#completedWriteCount += 1
    this.#isReadersTurn = this.#waitingReaders.size > 0
    if (this.#isReadersTurn) {
      this.#wakeAfterRelease('read')
      this.#blockedReaders.wakeAll('resume')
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

  #blockNewReadersFor(durationMs: number): void {
    this.#readerBlockTimer?.cancel()
    this.#readerBlockTimer = this.#config.clock.setTimer(
      () => {
        // Blocking new readers did not get the writer the lock. Another process holds it, or the active
        // readers are slow to release it. Wait longer before blocking readers again.
        this.#readerBlockDelayMs = Math.min(this.#readerBlockDelayMs * 2, MAX_READER_BLOCK_DELAY_MS)
        this.#admitReaders()
        this.#notifyIfIdle()
      },
      durationMs,
      true,
    )
  }

  #resetReaderBlocking(): void {
    this.#readerBlockDelayMs = READER_BLOCK_DELAY_MS
    this.#admitReaders()
    this.#blockReadersFromMs = Infinity
  }

  #admitReaders(): void {
    this.#readerBlockTimer?.cancel()
    this.#readerBlockTimer = undefined
    this.#blockReadersFromMs = this.#now() + this.#readerBlockDelayMs
    this.#blockedReaders.wakeAll('resume')
  }

  #notifyIfIdle(): void {
    const activeCount = this.#activeReaderCount + this.#activeWriterCount
    const waitingCount =
      this.#waitingReaders.size +
      this.#waitingWriters.size +
      this.#blockedReaders.size +
      this.#yieldingWriters.size
    if (activeCount + waitingCount === 0) this.#config.onIdle()
  }
}
