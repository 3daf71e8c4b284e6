import type { QueueEntry, QueueEntryKind } from '../../../engine/model/sequence-queue.ts'

/** A queue entry together with the path of its znode. */
export interface QueueNode extends QueueEntry {
  readonly path: string
}

/** The children of a lock's znode at one moment. */
export interface QueueSnapshot {
  readonly nodes: readonly QueueNode[]
  /** True if the lock's znode has a child that is not a queue node. */
  readonly hasUnrelatedData: boolean
  /** The last fencing token issued, or 0 if there was none since the lock's znode was created. */
  readonly token: number
}

/** Describes a queue node to create. */
export interface NodeSpec {
  readonly name: string
  readonly kind: QueueEntryKind
  /** A fresh UUID, which becomes part of the node's name. */
  readonly id: string
  readonly owner: string
}

/**
 * The result of a successful write, which shows that the session is alive. The session cannot expire before
 * `confirmedAtMs` plus the session's `validityMs`, less a margin for clock drift.
 */
export interface Confirmation {
  /** When the write was sent, on the monotonic clock. */
  readonly sentAtMs: number
  /**
   * The time from which the session's remaining lifetime (`validityMs`) is counted, on the monotonic clock.
   * This is normally when the write was sent. It is earlier if recent heartbeats were late, because the
   * session may then expire sooner.
   */
  readonly confirmedAtMs: number
}
