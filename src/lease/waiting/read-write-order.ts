import type { Clock, Timer } from '../../clock.js'
import type { LockCall } from './lock-call.js'
import { Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'

/** A local writer that has waited for so long holds back new local readers. */
const PATIENCE_MS = 50
/** While other processes hold the lock, holding back is of no use: then the next time comes later and later. */
const LONGEST_PATIENCE_MS = 5_000
/** When the last local reader has left, a writer gets the lock within this time, or somebody else has it. */
const GRACE_MS = 50
/** New readers are held back for so long, or for as long as reads take, although none of those inside leaves. */
const STALL_MS = 1_000
/** For so long a local writer lets waiting local readers go first after a local write. */
const YIELD_MS = 50

/** What an order works with. */
export interface ReadWriteOrderSetting {
  readonly clock: Clock
  /** The longest time for which new readers are held back at a stretch. */
  readonly longestMs: number
  /** Makes the local waiters of that side try again. */
  poke(side: 'read' | 'write'): void
  /** Nobody holds the lock or waits for it. */
  onIdle(): void
}

/**
 * Who of one process goes first at one read/write lock, so that neither side starves the other: a writer that has
 * waited for a while holds back new readers, until those inside have left and it had its chance; after a write,
 * the readers that wait go before the next writer. Where those inside do not leave, they may be waiting for one that is
 * held back.
 *
 *     open ──a writer has waited 50 ms──▶ holding ──granted, gave up, drained and in vain, or nobody leaves──▶ open
 */
export class ReadWriteOrder {
  readonly #setting: ReadWriteOrderSetting
  #readers = 0
  #writers = 0
  readonly #waitingReaders = new Set<LockCall>()
  readonly #waitingWriters = new Set<LockCall>()
  /** The last that was done here is a write, and no waiting reader has had its chance since. */
  #readersTurn = false
  #writes = 0
  /** When new readers are held back next. */
  #holdFromMs = Infinity
  #patienceMs = PATIENCE_MS
  #holding: Timer | undefined
  /** When holding back ends, whoever leaves. */
  #holdUntilMs = 0
  /** The longest read that ended while a writer waited. */
  #longestReadMs = 0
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

  /** Somebody of this process has got the lock. */
  entered(side: 'read' | 'write', hold: Hold): void {
    if (side === 'read') this.#readers += 1
    else this.#writers += 1
    if (side === 'read') this.#readersServed()
    hold.onceOver(() => {
      if (side === 'read') this.#readerLeft(hold)
      else this.#writerLeft()
    })
  }

  /** A reader has found the lock busy and waits, until its call is over. */
  readerWaits(call: LockCall): void {
    if (this.#waitingReaders.has(call)) return
    this.#waitingReaders.add(call)
    call.onceOver(() => {
      this.#waitingReaders.delete(call)
      this.#rest()
    })
  }

  /** A reader found the lock busy when so many writes had ended: that was no chance if another one has ended since. */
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

  /** Waits until the readers that stand in line after a write have had their chance, but not for long; undefined: there are none. */
  yieldToReaders(call: LockCall): Promise<void> | undefined {
    if (!this.#readersTurn || this.#writers > 0 || this.#waitingReaders.size === 0) return undefined
    return this.#yielding.sleep(call, Math.min(YIELD_MS, call.restMs)).then(() => {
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

  #readerLeft({ grantedAtMs }: Hold): void {
    this.#readers -= 1
    if (this.#waitingWriters.size > 0) {
      this.#longestReadMs = Math.max(this.#longestReadMs, this.#now() - grantedAtMs)
      if (this.#holding !== undefined) this.#hold(this.#readers === 0 ? GRACE_MS : this.#stallMs())
      if (this.#readers === 0) this.#pokeSoon('write')
    }
    this.#rest()
  }

  /** How long it may take until the next reader leaves, if it does. */
  #stallMs(): number {
    const restMs = Math.max(0, this.#holdUntilMs - this.#now())
    return Math.min(Math.max(STALL_MS, this.#longestReadMs), restMs)
  }

  #writerLeft(): void {
    this.#writers -= 1
    this.#writes += 1
    this.#readersTurn = this.#waitingReaders.size > 0
    if (this.#readersTurn) this.#pokeSoon('read')
    this.#rest()
  }

  // Not before the release is on its way, which is sent in this turn.
  #pokeSoon(side: 'read' | 'write'): void {
    queueMicrotask(() => {
      this.#setting.poke(side)
    })
  }

  #hold(ms: number): void {
    this.#holding?.cancel()
    this.#holding = this.#setting.clock.setTimer(
      () => {
        // In vain: somebody else has the lock, or readers of this process that take their time.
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
    this.#longestReadMs = 0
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
