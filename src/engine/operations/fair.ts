/**
 * The fair lock: the re-entrant lock with a queue of its waiters beside it. Entering once more, leaving, renewing and
 * looking are the lock's. Its deadlines are wall-clock time, which the engine adds.
 */
import type { AcquireReply, ForceRequest, ForceReply, ReleaseRequest, ReleaseReply } from './common.js'

/** Takes a fair lock for a new owner, or puts it into the queue, or repeats either. */
export interface FairAcquire {
  readonly op: 'fair.acquire'
  readonly name: string
  readonly owner: string
  readonly leaseMs: number
  /** How long the place in the queue is kept beyond the time at which the owner can come to it; the same for all attempts of an owner. */
  readonly waitMs: number
  /** Stand in the queue if the lock cannot be had at once. */
  readonly join: boolean
  /** The owner has had a place. If nobody is in the queue any more, it was lost, and all who stood there are told. */
  readonly wasQueued: boolean
  /** Waiters look by themselves after this time at the latest: a new head that should look earlier is told. */
  readonly pollMs: number
}

/** Ends an owner that was handed to nobody, with what it may have: its place in the queue, or the lock itself. */
export interface FairAbandon {
  readonly op: 'fair.abandon'
  readonly name: string
  readonly owner: string
  /** How long its acquires wanted its place to be kept. */
  readonly waitMs: number
  readonly tombstoneMs: number
  readonly pollMs: number
}

/**
 * Removes a head of the queue that does not take the free lock. If somebody still listens on its channel, it is
 * notified again instead.
 */
export interface FairSkip {
  readonly op: 'fair.skip'
  readonly name: string
  readonly owner: string
}

/** What a fair acquire answers. A lock that is kept for the head of its queue is busy with an empty holder and a TTL of -2. */
export type FairAcquireReply = AcquireReply

/** What abandoning an owner answers. */
export type FairAbandonReply =
  | { readonly outcome: 'left' }
  /** The owner has left, but the message to the next waiter was refused. That waiter finds out by polling. */
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'none' }

/** What skipping a head answers. */
export type FairSkipReply =
  | { readonly outcome: 'skipped' }
  /** The owner seems to be alive, or is not the head of a free lock. */
  | { readonly outcome: 'kept' }

/** The operations of the fair lock that are not the lock's. */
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
