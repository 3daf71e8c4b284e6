import type { Call } from '../commands/call.ts'
import type { HolderInfoRuntime } from './lock-call.ts'
import type { LockQueues } from './lock-queues.ts'
import type { ReadWriteOrder } from './read-write-order.ts'

/** The services of a `Holdfast` instance that acquiring a lock depends on. */
export interface LockRuntime extends HolderInfoRuntime {
  readonly queues: LockQueues
  calls(): readonly Call[]
  /**
   * Makes `close` wait until the returned function is called. `undo` cleans up the unfinished operation:
   * `close` calls it and stops waiting if the grace period ends first.
   */
  delayClose(undo: () => void): () => void
  /**
   * Decides whether this process's readers or writers go next. There is one entry for each read/write lock in
   * use, keyed by lock name.
   */
  readonly readWriteOrders: Map<string, ReadWriteOrder>
}
