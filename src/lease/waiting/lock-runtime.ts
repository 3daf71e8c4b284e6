import type { HolderInfoRuntime } from './lock-call.js'
import type { LockQueues } from './lock-queues.js'
import type { ReadWriteOrder } from './read-write-order.js'

/** The services of a `Holdfast` instance that acquiring a lock depends on. */
export interface LockRuntime extends HolderInfoRuntime {
  readonly queues: LockQueues
  /**
   * Makes `close` wait until the returned function is called. If the grace period of `close` ends first,
   * `close` calls `undo` and stops waiting.
   */
  delayClose(undo: () => void): () => void
  /** The local order of readers and writers for each read/write lock in use, by name. */
  readonly readWriteOrders: Map<string, ReadWriteOrder>
}
