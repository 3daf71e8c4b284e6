/** The operation that `holdfast.locks()` uses to list locks without knowing their types in advance. */

/** Reads the type, holders and waiters of the lock under a name, if there is one. */
export interface DescribeLock {
  readonly op: 'list.describe'
  readonly name: string
}

/** The type, TTL, holders and waiters of a held lock. */
export interface LockDescription {
  readonly outcome: 'held'
  /**
   * The type of lock, as far as the stored data shows it. Fenced locks, spin locks and fair locks without
   * waiters are all reported as `lock`.
   */
  readonly type: 'lock' | 'fair' | 'read' | 'write' | 'mutex' | 'permits'
  /** The TTL of the lock; -1 if it never expires. */
  readonly ttlMs: number
  /** Maps each owner to its hold count. For a permit semaphore, it lists the ids of at most 100 permits. */
  readonly holders: ReadonlyMap<string, number>
  /** The first 100 owners in a fair lock's queue, in order. */
  readonly queue: readonly string[]
}

/** The reply to `list.describe`. It is `none` if no lock is held under the name. */
export type DescribeLockReply = LockDescription | { readonly outcome: 'none' }

/** Any operation that is used to list locks. */
export type ListLocksOperation = DescribeLock

/** The reply to each {@link ListLocksOperation}. */
export interface ListLocksReplies {
  'list.describe': DescribeLockReply
}
