import type { PresenceRecord } from '../targets/presence-record.js'
import type { HoldRuntime } from '../hold/hold-runtime.js'
import type { LockQueues } from './lock-queues.js'
import type { ReadWriteOrder } from './read-write-order.js'

/** What acquiring needs of a `Holdfast`. */
export interface LockRuntime extends HoldRuntime {
  readonly queues: LockQueues
  readonly acquaintances: {
    /** Looks up the process behind an owner, for use in messages. */
    meet(owner: string | undefined): void
    /** Describes the owner's process and how long it has held the lock, as far as known. */
    inWords(owner: string): string | undefined
    /** Fetches the card of the process behind an owner. Never rejects. */
    cardOf(owner: string): Promise<PresenceRecord | undefined>
  }
  /**
   * Registers something that may have to be undone later. `close` waits until the returned function is
   * called.
   */
  owe(undo: () => void): () => void
  /** The local order of readers and writers for each read/write lock in use, by name. */
  readonly readWriteOrders: Map<string, ReadWriteOrder>
}
