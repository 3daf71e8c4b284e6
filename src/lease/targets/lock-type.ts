import type { ObjectType } from '../../diagnostics.js'
import type { Topic } from '../../engine/engine.js'
import type {
  FairAbandon,
  FairOperation,
  FencedOperation,
  HoldId,
  LockOperation,
  MutexOperation,
  PermitsOperation,
  ReadWriteOperation,
  SpinOperation,
} from '../../engine/operations.js'

/** The types of object that an owner can hold. */
export type LockTypeName =
  'fair' | 'permits' | 'lock' | 'mutex' | 'fenced' | 'leader' | 'spin' | 'read' | 'write'

/** The fields of a target that operations are built from. */
export interface StoredObject {
  /** The base name in the engine. */
  readonly name: string
  /** The total number of permits, if the object is a semaphore that was created with a total. */
  readonly total?: number | undefined
}

/** How to take an object. */
export interface AcquireParameters {
  /** The hold count that the owner is to have. */
  readonly count: number
  readonly leaseMs: number
  /** How to wait in the engine's queue, if there is one. Undefined means do not join it. */
  readonly queue?: QueueParameters | undefined
  /** The owner of the write lock inside which this read is taken; empty if there is none. */
  readonly writer?: string | undefined
  /** The caller already holds a read lock, so it must not queue behind writers that are waiting for it. */
  readonly holdsReadLock?: boolean | undefined
  /** How long the call has waited. Undefined ignores reservations. */
  readonly waitedMs?: number | undefined
}

/** A place in a queue of the engine. */
export interface QueueParameters {
  /** How long the place is kept. */
  readonly waitMs: number
  /** Whether to join the queue if the object is not available at once. */
  readonly join: boolean
  /** Whether an earlier attempt already gave the owner a place. */
  readonly wasQueued: boolean
}

/** How to end an owner that may be in the engine's queue. */
export interface AbandonParameters {
  /** The `waitMs` that the owner's attempts sent to reserve its place. */
  readonly waitMs: number
  readonly tombstoneMs: number
}

/** How to end an owner. */
export interface ReleaseParameters {
  readonly keepMs: number
  readonly tombstoneMs: number
}

type AnyOperation =
  | ReadWriteOperation
  | FairOperation
  | PermitsOperation
  | LockOperation
  | MutexOperation
  | FencedOperation
  | SpinOperation

/** An operation that takes an object for an owner. */
export type AcquireOperation = Extract<AnyOperation, { readonly op: `${string}.acquire` }>
/** An operation that puts one owner in the place of another. */
export type PassOperation = Extract<AnyOperation, { readonly op: `${string}.pass` }>
/** An operation that lowers a hold count. */
export type LeaveOperation = Extract<AnyOperation, { readonly op: `${string}.leave` }>
/** An operation that ends an owner. */
export type ReleaseOperation = Extract<AnyOperation, { readonly op: `${string}.release` }>
/** An operation that raises TTLs. */
export type RenewOperation = Extract<AnyOperation, { readonly op: `${string}.renew` }>
/** An operation that reads the holders. */
export type InspectOperation = Extract<AnyOperation, { readonly op: `${string}.inspect` }>
/** An operation that takes the object away from owners that were seen. */
export type ForceOperation = Extract<AnyOperation, { readonly op: `${string}.force` }>

/** Everything that differs between lock types, and nothing else. */
export interface LockType {
  /** The type's name in events. */
  readonly eventType: ObjectType
  /** Objects with the same keyspace and name are the same lock, whatever their class. */
  readonly keyspace: string
  /** What is expected under the name, for messages. */
  readonly expectedData: string
  /** Some holders do not publish, so waiters poll. */
  readonly polls: boolean
  /** Each grant carries a token. */
  readonly hasTokens?: true
  /** Callers are expected to wait indefinitely, so there is no long-wait warning. */
  readonly waitsIndefinitely?: true
  /** What the object is called in messages. @defaultValue `'Lock'` */
  readonly noun?: 'Semaphore'
  /**
   * Set if several callers hold the object at once, with owners in a format specific to the type. Nested
   * calls neither re-enter an outer lease nor count as waiting for it.
   */
  readonly shared?: {
    /** A new owner in place of one that was ended. */
    newOwner(old: string): string
    /** Abbreviates the owner for messages and events, since it may consist of a thousand ids. */
    abbreviate(owner: string): string
  }
  /** The engine keeps a queue of waiters for this type. */
  readonly engineQueue?: true
  /** Holders share the lock, and one holder's renewal may shorten how long the server keeps the others. */
  readonly isReadLock?: true
  /** What an overtaken waiter reserves. Absent if the type never reserves, or has a queue of its own for that. */
  readonly reserves?: { readonly family: Topic['family']; readonly permits: number } | undefined
  /** The topic on which releases are published; undefined if they are not. */
  topic(target: StoredObject, owner?: string): Topic | undefined
  /**
   * Builds the operation that takes the object. The implementations are in {@link LOCK_TYPES}.
   */
  acquire(target: StoredObject, owner: string, parameters: AcquireParameters): AcquireOperation
  /** Replaces a releasing owner with the next one. Absent if the type does not support hand-off. */
  pass?(
    target: StoredObject,
    owner: string,
    nextOwner: { readonly owner: string; readonly leaseMs: number; readonly waitedMs: number },
  ): PassOperation
  /** Lowers the hold count. Returns undefined if the type has no hold counts. */
  leave(target: StoredObject, owner: string, count: number): LeaveOperation | undefined
  /**
   * Builds the operation that ends an owner. The implementations are in {@link LOCK_TYPES}.
   */
  release(target: StoredObject, owner: string, parameters: ReleaseParameters): ReleaseOperation
  /** Ends an owner that got no lease and may still be in the engine's queue. If absent, `release` is used. */
  abandon?(target: StoredObject, owner: string, parameters: AbandonParameters): FairAbandon
  renew(holds: readonly HoldId[], ttlMs: number): RenewOperation
  /** Reads the holders. Returns undefined if the type does not support that. */
  inspect(target: StoredObject): InspectOperation | undefined
  force(target: StoredObject, owners: readonly string[]): ForceOperation | undefined
}
