import type { Clock, Timer } from '../../util/clock.js'
import { defer } from '../../util/defer.js'
import type { LockCall } from './lock-call.js'
import { Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'

/** A local writer that has waited this long holds back new local readers. */
const PATIENCE_MS = 50
/**
 * Holding back readers is useless while other processes hold the lock, so the delay grows, up to this limit.
 */
const LONGEST_PATIENCE_MS = 5_000
/** If a writer does not get the lock this soon after the last local reader left, another process has it. */
const GRACE_MS = 50
/** If no active reader leaves, new readers are held back this long. The reservation outwaits slower ones. */
const STALL_MS = 1_000

/** What an order works with. */
export interface ReadWriteOrderSetting {
  readonly clock: Clock
  /** The longest time for which new readers are held back at a stretch. */
  readonly longestMs: number
  /** The longest time for which a writer waits for the reply to a reader's attempt. */
  readonly attemptMs: number
  /** Makes the local waiters of that side try again. */
  poke(side: 'read' | 'write'): void
  /** Called when no caller of this process holds the lock or waits for it. */
  onIdle(): void
}

/**
 * Orders one process's readers and writers of a read/write lock, so that neither side starves. A writer that
 * has waited for a while holds back new readers until the active readers have left and it has had a chance.
 * After a write, waiting readers go before the next writer. Holding back also ends if no active reader
 * leaves, because they may be waiting for a reader that is held back.
 *
 *     open ──a writer has waited 50 ms──▶ holding ──granted, gave up, drained and in vain, or nobody leaves──▶ open
 */
export class ReadWriteOrder {
  readonly #setting: ReadWriteOrderSetting
  #readers = 0
  #writers = 0
  readonly #waitingReaders = new Set<LockCall>()
  readonly #waitingWriters = new Set<LockCall>()
  /** The last local hold was a write, and no waiting reader has had a chance since. */
  #readersTurn = false
  #writes = 0
  /** When new readers are held back next. */
  #holdFromMs = Infinity
  #patienceMs = PATIENCE_MS
  #holding: Timer | undefined
  /** When holding back ends at the latest, even if readers keep leaving. */
  #holdUntilMs = 0
  readonly #held: Sleepers<LockCall, 'go'>
  readonly #yielding: Sleepers<LockCall, 'go'>

  constructor(setting: ReadWriteOrderSetting) {
    this.#setting = setting
    this.#held = new Sleepers(setting.clock)
    this.#yielding = new Sleepers(setting.clock)
  }

  /** How many writes have ended here. */
  get writes(): number {
    return this.#writes
  }

  /** Records that a caller of this process got the lock. */
  entered(side: 'read' | 'write', hold: Hold): void {
    if (side === 'read') this.#readers += 1
    else this.#writers += 1
    if (side === 'read') this.#readersServed()
    hold.onceOver(() => {
      if (side === 'read') this.#readerLeft()
      else this.#writerLeft()
    })
  }

  /** A reader has found the lock busy and waits, until its call is over. */
  readerWaits(call: LockCall): void {
    if (this.#waitingReaders.has(call)) return
    this.#waitingReaders.add(call)
    call.onceOver(() => {
      this.#waitingReaders.delete(call)
      if (this.#waitingReaders.size === 0) this.#readersServed()
      this.#rest()
    })
  }

  /**
   * Records that a reader found the lock busy. `writes` is the count when its attempt began: if another write
   * has ended since, the readers keep their turn.
   */
  readerRefused(writes: number): void {
    if (writes >= this.#writes) this.#readersServed()
  }

  /** A writer has found the lock busy and waits, until its call is over. */
  writerWaits(call: LockCall): void {
    if (this.#waitingWriters.has(call)) return
    if (this.#waitingWriters.size === 0) this.#holdFromMs = this.#now() + this.#patienceMs
    this.#waitingWriters.add(call)
    call.onceOver(() => {
      this.#waitingWriters.delete(call)
      if (this.#waitingWriters.size === 0) this.#writersServed()
      this.#rest()
    })
  }

  /** Whether new readers have to wait for a writer of this process. */
  holdsBack(): boolean {
    if (this.#waitingWriters.size === 0 || this.#readersTurn) return false
    if (this.#holding !== undefined) return true
    if (this.#now() < this.#holdFromMs) return false
    this.#holdUntilMs = this.#now() + this.#setting.longestMs
    this.#hold(this.#readers === 0 ? GRACE_MS : this.#stallMs())
    return true
  }

  /** Waits until readers are not held back any more, or the call's own waiting is over. */
  async admission(call: LockCall): Promise<void> {
    while (this.holdsBack() && !call.fired && !call.overdue) await this.#held.sleep(call, call.restMs)
  }

  /**
   * After a write, waits until the next attempt of a queued reader is answered. Returns undefined if there is
   * no need to wait.
   */
  yieldToReaders(call: LockCall): Promise<void> | undefined {
    if (!this.#readersTurn || this.#writers > 0 || this.#waitingReaders.size === 0) return undefined
    return this.#yielding.sleep(call, Math.min(this.#setting.attemptMs, call.restMs)).then(() => {
      this.#readersTurn = false
      this.#rest()
    })
  }

  #now(): number {
    return this.#setting.clock.now()
  }

  #readersServed(): void {
    this.#readersTurn = false
    this.#yielding.wakeAll('go')
  }

  #readerLeft(): void {
    this.#readers -= 1
    if (this.#waitingWriters.size > 0) {
      if (this.#holding !== undefined) this.#hold(this.#readers === 0 ? GRACE_MS : this.#stallMs())
      if (this.#readers === 0) this.#pokeSoon('write')
    }
    this.#rest()
  }

  /** How long to wait for the next active reader to leave. */
  #stallMs(): number {
    const restMs = Math.max(0, this.#holdUntilMs - this.#now())
    return Math.min(STALL_MS, restMs)
  }

  #writerLeft(): void {
    this.#writers -= 1
    this.#writes += 1
    this.#readersTurn = this.#waitingReaders.size > 0
    if (this.#readersTurn) {
      this.#pokeSoon('read')
      this.#held.wakeAll('go')
    }
    this.#rest()
  }

  // Deferred until the release has been sent, which happens later in this turn.
  #pokeSoon(side: 'read' | 'write'): void {
    defer(() => {
      this.#setting.poke(side)
    })
  }

  #hold(ms: number): void {
    this.#holding?.cancel()
    this.#holding = this.#setting.clock.setTimer(
      () => {
        // Holding back did not help: another process has the lock, or local readers are slow to leave.
        this.#patienceMs = Math.min(this.#patienceMs * 2, LONGEST_PATIENCE_MS)
        this.#openUp()
        this.#rest()
      },
      ms,
      true,
    )
  }

  #writersServed(): void {
    this.#patienceMs = PATIENCE_MS
    this.#openUp()
    this.#holdFromMs = Infinity
  }

  #openUp(): void {
    this.#holding?.cancel()
    this.#holding = undefined
    this.#holdFromMs = this.#now() + this.#patienceMs
    this.#held.wakeAll('go')
  }

  #rest(): void {
    const inside = this.#readers + this.#writers
    const waiting =
      this.#waitingReaders.size + this.#waitingWriters.size + this.#held.size + this.#yielding.size
    if (inside + waiting === 0) this.#setting.onIdle()
  }
}
