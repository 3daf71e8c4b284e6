/** The count-down latch, a bare number like the semaphore's; missing and zero are the same: open. */
import type { WrongTypeReply } from './common.js'
import type { CountReply, AlreadyEndedReply, IdempotentOperation, SetReply } from './semaphore.js'

/** Sets the count of a latch that is open. */
export interface LatchSet extends IdempotentOperation<'latch.set'> {
  readonly count: number
  /** The TTL of the latch; 0 for none. */
  readonly ttlMs: number
}

/** Lowers the count by one; at zero the latch is gone, and open. */
export type LatchCountDown = IdempotentOperation<'latch.countDown'>

/** Takes a count-down back, unless it opened the latch or the round is over, and refuses its late copies. */
export type LatchCancel = IdempotentOperation<'latch.cancel'>

/** Removes the latch, which opens it. */
export type LatchDelete = IdempotentOperation<'latch.delete'>

/** Reads the count. */
export interface LatchInspect {
  readonly op: 'latch.inspect'
  readonly name: string
}

/** The operations of the latch. */
export type LatchOperation = LatchSet | LatchCountDown | LatchCancel | LatchDelete | LatchInspect

/** What counting down answers. */
export type LatchCountDownReply =
  | { readonly outcome: 'counted'; readonly left: number }
  /** Zero was reached, but the message to the waiters was refused; they find out by polling. */
  | { readonly outcome: 'unannounced' }
  | AlreadyEndedReply
  | WrongTypeReply

/** What taking a count-down back answers. */
export type LatchCancelReply =
  { readonly outcome: 'undone' } | { readonly outcome: 'marked' } | WrongTypeReply

/** What removing answers. */
export type LatchDeleteReply =
  | { readonly outcome: 'deleted' }
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'missing' }
  | AlreadyEndedReply
  | WrongTypeReply

/** The reply to each {@link LatchOperation}. */
export interface LatchReplies {
  'latch.set': SetReply
  'latch.countDown': LatchCountDownReply
  'latch.cancel': LatchCancelReply
  'latch.delete': LatchDeleteReply
  'latch.inspect': CountReply
}
