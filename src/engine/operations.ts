/**
 * Every operation that the runtime can send to an engine, and the reply to each.
 *
 * An operation is one atomic step on one object. Only renewals and `multi` operations cover several objects. Hold
 * counts are absolute rather than increments, so a duplicate or late copy of an operation does no harm. An engine
 * implements {@link Operation} as a table of {@link Handlers}, and the compiler checks that the table is complete.
 */
import type { FairOperation, FairReplies } from './operations/fair.js'
import type { FencedOperation, FencedReplies } from './operations/fenced.js'
import type { LatchOperation, LatchReplies } from './operations/latch.js'
import type { LockOperation, LockReplies, SpinOperation, SpinReplies } from './operations/lock.js'
import type { MultiOperation, MultiReplies } from './operations/multi.js'
import type { MutexOperation, MutexReplies } from './operations/mutex.js'
import type { PermitsOperation, PermitsReplies } from './operations/permits.js'
import type { PresenceOperation, PresenceReplies } from './operations/presence.js'
import type { WaitlistReplies, WaitlistUpdate } from './operations/waitlist.js'
import type { ReadWriteOperation, ReadWriteReplies } from './operations/read-write.js'
import type { ReservationReplies, ReservationSet } from './operations/reservation.js'
import type { SemaphoreOperation, SemaphoreReplies } from './operations/semaphore.js'
import type { ServerOperation, ServerReplies } from './operations/server.js'
import type { TickOperation, TickReplies } from './operations/tick.js'
import type { ListLocksOperation, ListLocksReplies } from './operations/list-locks.js'
import type { WatchOperation, WatchReplies } from './operations/watch.js'

export type * from './operations/common.js'
export type * from './operations/fair.js'
export type * from './operations/fenced.js'
export type * from './operations/latch.js'
export type * from './operations/lock.js'
export type * from './operations/multi.js'
export type * from './operations/mutex.js'
export type * from './operations/permits.js'
export type * from './operations/presence.js'
export type * from './operations/waitlist.js'
export type * from './operations/read-write.js'
export type * from './operations/reservation.js'
export type * from './operations/semaphore.js'
export type * from './operations/server.js'
export type * from './operations/tick.js'
export type * from './operations/list-locks.js'
export type * from './operations/watch.js'

/** Any operation that an engine can execute. */
export type Operation =
  | SemaphoreOperation
  | PermitsOperation
  | LatchOperation
  | MultiOperation
  | ServerOperation
  | PresenceOperation
  | LockOperation
  | ReadWriteOperation
  | ReservationSet
  | WaitlistUpdate
  | MutexOperation
  | FairOperation
  | FencedOperation
  | SpinOperation
  | TickOperation
  | ListLocksOperation
  | WatchOperation

/** Maps each operation name to its reply type. */
export interface Replies
  extends
    SemaphoreReplies,
    PermitsReplies,
    LatchReplies,
    MultiReplies,
    ServerReplies,
    PresenceReplies,
    LockReplies,
    ReadWriteReplies,
    ReservationReplies,
    WaitlistReplies,
    MutexReplies,
    FairReplies,
    FencedReplies,
    SpinReplies,
    TickReplies,
    ListLocksReplies,
    WatchReplies {}

/** The reply type of the operation `O`. */
export type ReplyOf<O extends Operation> = O extends { readonly op: infer Op extends keyof Replies }
  ? Replies[Op]
  : never

/**
 * A table with one handler function for each operation in `O`. Each handler receives the operation, followed
 * by the arguments listed in `ExtraArgs`.
 */
export type Handlers<O extends Operation, ExtraArgs extends readonly unknown[], Async extends boolean> = {
  readonly [Op in keyof Pick<Replies, O['op']>]: (
    operation: Extract<O, { readonly op: Op }>,
    ...extraArgs: ExtraArgs
  ) => Async extends true ? Promise<Replies[Op]> : Replies[Op]
}

/** Returns the names of the objects that an operation works on, in its own order. */
export function namesOf(operation: Operation): readonly string[] {
  if ('name' in operation) return [operation.name]
  if ('names' in operation) return operation.names
  return 'holds' in operation ? operation.holds.map(({ name }) => name) : []
}
