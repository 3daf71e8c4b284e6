/**
 * Every operation that the runtime can send to an engine, and the reply to each.
 *
 * An operation is one atomic step on one object. Only renewals and `multi` operations cover several objects. Hold
 * counts are absolute rather than increments, so a duplicate or late copy of an operation does no harm. An engine
 * implements {@link Operation} as a table of {@link Handlers}, and the compiler checks that the table is complete.
 */
import type { FairOperation, FairReplies } from './operations/fair.ts'
import type { FencedOperation, FencedReplies } from './operations/fenced.ts'
import type { LatchOperation, LatchReplies } from './operations/latch.ts'
import type { LockOperation, LockReplies, SpinOperation, SpinReplies } from './operations/lock.ts'
import type { MultiOperation, MultiReplies } from './operations/multi.ts'
import type { MutexOperation, MutexReplies } from './operations/mutex.ts'
import type { PermitsOperation, PermitsReplies } from './operations/permits.ts'
import type { PresenceOperation, PresenceReplies } from './operations/presence.ts'
import type { WaitlistReplies, WaitlistUpdate } from './operations/waitlist.ts'
import type { ReadWriteOperation, ReadWriteReplies } from './operations/read-write.ts'
import type { ReservationReplies, ReservationSet } from './operations/reservation.ts'
import type { SemaphoreOperation, SemaphoreReplies } from './operations/semaphore.ts'
import type { ServerOperation, ServerReplies } from './operations/server.ts'
import type { TickOperation, TickReplies } from './operations/tick.ts'
import type { ListLocksOperation, ListLocksReplies } from './operations/list-locks.ts'
import type { WatchOperation, WatchReplies } from './operations/watch.ts'

export type * from './operations/common.ts'
export type * from './operations/fair.ts'
export type * from './operations/fenced.ts'
export type * from './operations/latch.ts'
export type * from './operations/lock.ts'
export type * from './operations/multi.ts'
export type * from './operations/mutex.ts'
export type * from './operations/permits.ts'
export type * from './operations/presence.ts'
export type * from './operations/waitlist.ts'
export type * from './operations/read-write.ts'
export type * from './operations/reservation.ts'
export type * from './operations/semaphore.ts'
export type * from './operations/server.ts'
export type * from './operations/tick.ts'
export type * from './operations/list-locks.ts'
export type * from './operations/watch.ts'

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
