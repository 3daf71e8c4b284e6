/**
 * The operations of the fair lock: a re-entrant lock with a queue of waiters. Re-entry, `leave`, `renew` and `inspect`
 * use the `lock.*` operations. Queue deadlines are wall-clock times, and the engine supplies the current time.
 */
import type {
  AcquireReply,
  ForceReleaseRequest,
  ForceReleaseReply,
  ReleaseRequest,
  ReleaseReply,
} from './common.ts'

/** Acquires a fair lock for a new owner, or enqueues the owner. Safe to repeat. */
export interface FairAcquire {
  readonly op: 'fair.acquire'
  readonly name: string
  readonly owner: string
  readonly leaseMs: number
  /**
   * The grace period of this owner's queue entry. The entry expires this long after the time at which the
   * owner is expected to get the lock. All attempts by one owner must send the same value.
   */
  readonly waitMs: number
  /** Whether to join the queue if the lock is not available at once. If not, an owner that `wasQueued` leaves it. */
  readonly join: boolean
  /**
   * Whether an earlier attempt put this owner in the queue. If so, and the queue is now empty, the queue's
   * data was lost. All waiters are then woken so that they rejoin it.
   */
  readonly wasQueued: boolean
  /** The time since the owner's entry was made or renewed. Above half of `waitMs`, the attempt renews it, which reads the whole queue. */
  readonly entryAgeMs?: number | undefined
  /**
   * The longest interval at which waiters poll the lock. When a waiter becomes first in the queue, the engine
   * wakes it only if its next poll could come too late: the lock is free, or the lock or the waiter's queue
   * entry will expire within this interval.
   */
  readonly pollMs: number
}

/** Undoes an acquire that was given up: removes the owner's queue entry, or releases the lock if it was granted. */
export interface FairAbandon {
  readonly op: 'fair.abandon'
  readonly name: string
  readonly owner: string
  /** The same `waitMs` value that the owner sent in its `fair.acquire` requests. */
  readonly waitMs: number
  readonly tombstoneMs: number
  readonly pollMs: number
}

/**
 * A request to remove the first waiter from the queue, because the lock is free and that waiter has not
 * acquired it. If the waiter is still subscribed to its channel, it is notified again instead.
 */
export interface FairSkip {
  readonly op: 'fair.skip'
  readonly name: string
  readonly owner: string
}

/**
 * The reply to `fair.acquire`. If the lock is free but another waiter is first in the queue, the reply is
 * `busy`, with an empty holder and a TTL of -2.
 */
export type FairAcquireReply = AcquireReply

/** The reply to `fair.abandon`. `none` means that the owner was neither queued nor holding the lock. */
export type FairAbandonReply =
  | { readonly outcome: 'left' }
  /**
   * The owner has left the queue, but the server refused to publish the wake-up. The next waiter finds out by
   * polling.
   */
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'none' }

/** The reply to `fair.skip`. */
export type FairSkipReply =
  | { readonly outcome: 'skipped' }
  /**
   * The waiter was not removed: it seems to be alive, it is not first in the queue, or the lock is not free.
   */
  | { readonly outcome: 'kept' }

/** The operations that the fair lock does not share with the re-entrant lock. */
export type FairOperation =
  | FairAcquire
  | FairAbandon
  | FairSkip
  | ReleaseRequest<'fair.release'>
  | ForceReleaseRequest<'fair.force'>

/** The reply to each {@link FairOperation}. */
export interface FairReplies {
  'fair.acquire': FairAcquireReply
  'fair.abandon': FairAbandonReply
  'fair.skip': FairSkipReply
  'fair.release': ReleaseReply
  'fair.force': ForceReleaseReply
}
