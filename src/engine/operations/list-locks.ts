/** What somebody sees who looks at a store from outside. */

/** Looks whether there is a lock under a name, and who has it. */
export interface DescribeLock {
  readonly op: 'list.describe'
  readonly name: string
}

/** A lock that is held. */
export interface LockDescription {
  readonly outcome: 'held'
  /** The type as far as the data show it. Fenced and spin locks appear as `lock`, and so does a fair lock without waiters. */
  readonly type: 'lock' | 'fair' | 'read' | 'write' | 'mutex' | 'permits'
  /** The TTL of the lock; -1 if it never expires. */
  readonly ttlMs: number
  /** Owner → hold count. At most 100 permits. */
  readonly holders: ReadonlyMap<string, number>
  /** The first 100 owners that stand in line for a fair lock, in their order. */
  readonly queue: readonly string[]
}

/** What `survey.look` answers; `none`: no lock is held there. */
export type DescribeLockReply = LockDescription | { readonly outcome: 'none' }

/** The operations of looking. */
export type ListLocksOperation = DescribeLock

/** The reply to each {@link ListLocksOperation}. */
export interface ListLocksReplies {
  'list.describe': DescribeLockReply
}
