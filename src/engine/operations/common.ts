/** The operations and replies that several families share. */

/** Ends an owner, whatever its count. */
export interface ReleaseRequest<Op extends string> {
  readonly op: Op
  readonly name: string
  readonly owner: string
  /** Instead of freeing at once, let the key expire after this time; 0: free at once. */
  readonly keepMs: number
  /** Leave a tombstone for this time, so that late copies of the owner's acquire are refused; 0: none. */
  readonly tombstoneMs: number
}

/** A request that a reservation can hold back. */
export interface Reservable {
  /** How long the call has waited, in whole milliseconds; -1 for a single attempt. Undefined ignores reservations. */
  readonly waitedMs?: number | undefined
}

/** The request could have been granted, but a longer waiter has reserved the object. */
export interface ReservedReply {
  readonly outcome: 'reserved'
}

/** Hands an object from an owner that ends to another one, for a time of its own. */
export interface PassRequest<Op extends string> extends Reservable {
  readonly op: Op
  readonly name: string
  /** The owner that holds the object now. */
  readonly owner: string
  /** The owner that is to hold it next, with a count of 1. */
  readonly nextOwner: string
  readonly leaseMs: number
}

/** One owner of one object. */
export interface HoldId {
  readonly name: string
  readonly owner: string
}

/** Raises the TTL of many holds to at least `ttlMs`. */
export interface RenewRequest<Op extends string> {
  readonly op: Op
  readonly ttlMs: number
  readonly holds: readonly HoldId[]
}

/** Reads the holders. */
export interface InspectRequest<Op extends string> {
  readonly op: Op
  readonly name: string
}

/** Takes the lock away from the owners that were seen, and from nobody else. */
export interface ForceRequest<Op extends string> {
  readonly op: Op
  readonly name: string
  readonly owners: readonly string[]
}

/** Another kind of value, or somebody's data, is under the name; nothing was changed. */
export interface WrongTypeReply {
  readonly outcome: 'foreign'
  /** What the name holds, in the terms of a store that has no keys. */
  readonly found?: string | undefined
}

/**
 * The owner stands in a queue of the engine: a fair lock's, or that of any lock where the engine keeps one. What is left of the
 * place when the call gives up is taken back.
 */
export interface QueuedReply {
  readonly outcome: 'queued'
  /** The earliest turn that the owner can expect, as Redisson computes it: after the waiter before it, or after the holder. */
  readonly untilMs: number
  /** The TTL of the lock. It is -1 if the lock has none, and -2 if the lock is free and the head has not taken it yet. */
  readonly ttlMs: number
  /** The owner that holds the lock; empty if the lock is free. */
  readonly holder: string
  /** The first of the queue. */
  readonly head: string
  /** How long the head's place is kept; 0: the owner is the head. */
  readonly headMs: number
}

/** The owner holds the lock with the wanted count, and with at least the wanted TTL, or with that of the engine. */
export interface GrantedReply {
  readonly outcome: 'granted'
  /** The TTL that the engine gave, if it differs from the one requested. */
  readonly grantedTtlMs?: number
}

/** What an acquire answers. */
export type AcquireReply =
  | GrantedReply
  | QueuedReply
  | ReservedReply
  /** Somebody else holds it; a TTL of -1 means that the key has none. `readers`: a writer found it held for reading. */
  | { readonly outcome: 'busy'; readonly ttlMs: number; readonly holder: string; readonly readers?: true }
  /** A nested acquire whose owner is not there any more. */
  | { readonly outcome: 'lost' }
  /** A tombstone lies there: this owner was ended before. */
  | { readonly outcome: 'dead' }
  | WrongTypeReply

/** What handing on answers. */
export type PassReply =
  /** It is the next owner who holds the lock. */
  | GrantedReply
  /** Neither the old nor the next owner holds the lock, and it is free. */
  | { readonly outcome: 'gone' }
  /** Neither the old nor the next owner holds the lock; somebody else does. */
  | { readonly outcome: 'taken' }
  /** The next owner was ended before. */
  | { readonly outcome: 'dead' }
  | ReservedReply
  | WrongTypeReply

/** What leaving one of several holds answers. */
export type LeaveReply =
  { readonly outcome: 'kept' } | { readonly outcome: 'gone' } | { readonly outcome: 'taken' } | WrongTypeReply

/** What ending an owner answers. */
export type ReleaseReply =
  | { readonly outcome: 'released' }
  /** Released, but the message to the waiters was refused; they find out by polling. */
  | { readonly outcome: 'unannounced' }
  /** The owner was not there, and nobody else is. */
  | { readonly outcome: 'gone' }
  /** The owner was not there, but somebody else is. */
  | { readonly outcome: 'taken' }
  | WrongTypeReply

/** What became of one hold in a renewal. */
export type RenewResult = 'renewed' | 'gone' | 'taken'

/** What a renewal answers, in the order of the holds. */
export interface RenewReply {
  /** `deferred`: the hold would have delayed the others and was not renewed. Only for one of several holds. */
  readonly results: readonly (RenewResult | 'deferred')[]
  /** The TTL that the engine gave, if it differs from the one requested. */
  readonly grantedTtlMs?: number
}

/** What a look at the holders answers. */
export type InspectReply =
  | { readonly outcome: 'free' }
  | { readonly outcome: 'held'; readonly ttlMs: number; readonly holders: ReadonlyMap<string, number> }
  | WrongTypeReply

/** What a forced release answers. */
export type ForceReply =
  | { readonly outcome: 'freed' }
  | { readonly outcome: 'unannounced' }
  | { readonly outcome: 'none' }
  | WrongTypeReply
