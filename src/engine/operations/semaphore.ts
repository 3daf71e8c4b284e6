/**
 * The semaphore, a bare number of free permits. It knows no owners, so every operation that changes it names a
 * request, and what became of the request is noted beside the number: a repeated copy answers the same.
 */
import type { WrongTypeReply, Reservable, ReservedReply } from './common.js'

/** What the operations that change a number have in common. */
export interface IdempotentOperation<Op extends string> {
  readonly op: Op
  readonly name: string
  /** The id of the request, which is never used for another one. */
  readonly request: string
  /** How long the note of the request is kept. */
  readonly requestMs: number
}

/** Takes permits. */
export interface SemaphoreAcquire extends IdempotentOperation<'semaphore.acquire'>, Reservable {
  readonly permits: number
  /** The value that a missing number starts with; -1 leaves it missing. */
  readonly initial: number
}

/** Ends an acquire or another change: gives back what it took, once, and refuses its late copies. */
export interface SemaphoreEnd extends IdempotentOperation<'semaphore.end'> {
  /** How many permits it surely took; 0: as many as its note says, none if there is no note. */
  readonly permits: number
}

/** Adds permits, or takes some off whether they are there or not. */
export interface SemaphoreAdd extends IdempotentOperation<'semaphore.add'> {
  readonly permits: number
  /** The value that a missing number starts with; -1 leaves it missing. */
  readonly initial: number
}

/** Takes all permits that are free. */
export interface SemaphoreDrain extends IdempotentOperation<'semaphore.drain'> {
  /** The value that a missing number starts with; 0 leaves it missing. */
  readonly initial: number
}

/** Sets the number where it is missing. */
export interface SemaphoreSet extends IdempotentOperation<'semaphore.set'> {
  readonly permits: number
  /** The TTL of the number; 0 for none. */
  readonly ttlMs: number
}

/** Removes the number. */
export type SemaphoreDelete = IdempotentOperation<'semaphore.delete'>

/** Reads the number. */
export interface SemaphoreInspect {
  readonly op: 'semaphore.inspect'
  readonly name: string
}

/** The operations of the semaphore. */
export type SemaphoreOperation =
  | SemaphoreAcquire
  | SemaphoreEnd
  | SemaphoreAdd
  | SemaphoreDrain
  | SemaphoreSet
  | SemaphoreDelete
  | SemaphoreInspect

/** This request was ended before. */
export interface AlreadyEndedReply {
  readonly outcome: 'dead'
}

/** What an acquire of permits answers. */
export type SemaphoreAcquireReply =
  | { readonly outcome: 'granted'; readonly left: number }
  | { readonly outcome: 'busy'; readonly available: number }
  | ReservedReply
  /** The number is missing, and the caller knows no initial one. */
  | { readonly outcome: 'uninitialised' }
  | AlreadyEndedReply
  | WrongTypeReply

/** What ending a request answers. */
export type SemaphoreEndReply =
  | { readonly outcome: 'released' }
  /** Given back, but the message to the waiters was refused; they find out by polling. */
  | { readonly outcome: 'unannounced' }
  /** The number is missing, or not one that can take the permits back. */
  | { readonly outcome: 'gone' }
  /** The request had taken nothing, and its late copies will be refused. */
  | { readonly outcome: 'marked' }
  | WrongTypeReply

/** What adding answers. */
export type SemaphoreAddReply =
  | { readonly outcome: 'added' }
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'missing' }
  /** The number would leave the whole numbers that a double holds exactly. */
  | { readonly outcome: 'overflow' }
  | AlreadyEndedReply
  | WrongTypeReply

/** What draining answers. */
export type SemaphoreDrainReply =
  { readonly outcome: 'drained'; readonly permits: number } | AlreadyEndedReply | WrongTypeReply

/** What setting answers. */
export type SetReply =
  | { readonly outcome: 'set' }
  | { readonly outcome: 'unannounced' }
  /** The number existed already and was not changed. */
  | { readonly outcome: 'kept' }
  | AlreadyEndedReply
  | WrongTypeReply

/** What removing the number answers. */
export type SemaphoreDeleteReply =
  | { readonly outcome: 'deleted' }
  | { readonly outcome: 'unannounced' }
  /** The number did not exist. */
  | { readonly outcome: 'missing' }
  | AlreadyEndedReply
  | WrongTypeReply

/** What a look at a number answers. */
export type CountReply =
  { readonly outcome: 'counted'; readonly count: number } | { readonly outcome: 'missing' } | WrongTypeReply

/** The reply to each {@link SemaphoreOperation}. */
export interface SemaphoreReplies {
  'semaphore.acquire': SemaphoreAcquireReply
  'semaphore.end': SemaphoreEndReply
  'semaphore.add': SemaphoreAddReply
  'semaphore.drain': SemaphoreDrainReply
  'semaphore.set': SetReply
  'semaphore.delete': SemaphoreDeleteReply
  'semaphore.inspect': CountReply
}
