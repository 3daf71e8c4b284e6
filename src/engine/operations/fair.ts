/**
 * The operations of the fair lock: a re-entrant lock with a queue of waiters. Re-entry, `leave`, `renew` and `inspect`
 * use the `lock.*` operations. Queue deadlines are wall-clock times, and the engine supplies the current time.
 */
import type { AcquireReply, ForceRequest, ForceReply, ReleaseRequest, ReleaseReply } from './common.js'

/** Acquires a fair lock for a new owner, or enqueues the owner. Safe to repeat. */
export interface FairAcquire {
  readonly op: 'fair.acquire'
  readonly name: string
  readonly owner: string
  readonly leaseMs: number
  /**
   * How long the queue entry is kept after the owner's turn is due. All attempts of an owner must use the same value.
   */
  readonly waitMs: number
  /** Whether to join the queue if the lock is not available at once. */
  readonly join: boolean
  /**
   * Whether the owner was queued before. If so, an empty queue means that the queue's data was lost, and all waiters
   * are woken to rejoin it.
   */
  readonly wasQueued: boolean
  /**
   * The longest time between a waiter's polls. A new head of the queue is woken only if it must act sooner than that.
   */
  readonly pollMs: number
}

/** Undoes an acquire that was given up: removes the owner's queue entry, or releases the lock if it was granted. */
export interface FairAbandon {
  readonly op: 'fair.abandon'
  readonly name: string
  readonly owner: string
  /** The `waitMs` of the owner's acquire attempts. */
  readonly waitMs: number
  readonly tombstoneMs: number
  readonly pollMs: number
}

/**
 * Removes the head of the queue if it has not taken the free lock. If its channel still has a subscriber, the head is
 * notified again instead.
 */
export interface FairSkip {
  readonly op: 'fair.skip'
  readonly name: string
  readonly owner: string
}

/**
 * The reply to `fair.acquire`. A free lock that is kept for the head of its queue is `busy`, with an empty holder and
 * a TTL of -2.
 */
export type FairAcquireReply = AcquireReply

/** The reply to `fair.abandon`. `none` means that the owner was neither queued nor holding the lock. */
export type FairAbandonReply =
  | { readonly outcome: 'left' }
  /** The owner has left, but the message to the next waiter was refused. That waiter finds out by polling. */
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'none' }

/** The reply to `fair.skip`. */
export type FairSkipReply =
  | { readonly outcome: 'skipped' }
  /** The owner seems to be alive, or is not the head of a free lock. */
  | { readonly outcome: 'kept' }

/** The operations that the fair lock does not share with the re-entrant lock. */
export type FairOperation =
  FairAcquire | FairAbandon | FairSkip | ReleaseRequest<'fair.release'> | ForceRequest<'fair.force'>

/** The reply to each {@link FairOperation}. */
export interface FairReplies {
  'fair.acquire': FairAcquireReply
  'fair.abandon': FairAbandonReply
  'fair.skip': FairSkipReply
  'fair.release': ReleaseReply
  'fair.force': ForceReply
}
