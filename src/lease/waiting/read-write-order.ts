import type { Clock } from '../../util/clock.ts'
import type { LockCall } from './lock-call.ts'
import { Sleepers } from '../commands/sleep.ts'
import type { Hold } from '../hold/hold.ts'

export interface ReadWriteOrderConfig {
  readonly clock: Clock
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
 * Makes the readers and writers of one process alternate: after a write, waiting readers go before the next writer.
 * The writer's reservation then keeps further readers out.
 */
export class ReadWriteOrder {
  readonly #config: ReadWriteOrderConfig
  #activeReaderCount = 0
  #activeWriterCount = 0
  readonly #waitingReaders = new Set<LockCall>()
  /**
   * Whether waiting readers go before the next writer. Set when a local write lock ends, and cleared once a
   * reader has made an attempt.
   */
  #isReadersTurn = false
  #completedWriteCount = 0
  readonly #yieldingWriters: Sleepers<LockCall, 'resume'>

  constructor(config: ReadWriteOrderConfig) {
    this.#config = config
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

  #endReadersTurn(): void {
    this.#isReadersTurn = false
    this.#yieldingWriters.wakeAll('resume')
  }

  #onReadEnded(): void {
    this.#activeReaderCount -= 1
    if (this.#activeReaderCount === 0) this.#config.wakeWaiters('write')
    this.#notifyIfIdle()
  }

  #onWriteEnded(): void {
    this.#activeWriterCount -= 1
    this.#completedWriteCount += 1
    this.#isReadersTurn = this.#waitingReaders.size > 0
    if (this.#isReadersTurn) this.#config.wakeWaiters('read')
    this.#notifyIfIdle()
  }

  #notifyIfIdle(): void {
    const activeCount = this.#activeReaderCount + this.#activeWriterCount
    const waitingCount = this.#waitingReaders.size + this.#yieldingWriters.size
    if (activeCount + waitingCount === 0) this.#config.onIdle()
  }
}
