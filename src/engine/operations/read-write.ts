/**
 * The operations of the read/write lock. Its read and write sides share one stored object but have separate
 * operations.
 */
import type {
  AcquireReply,
  ForceReleaseRequest,
  ForceReleaseReply,
  InspectRequest,
  InspectReply,
  LeaveReply,
  ReleaseRequest,
  ReleaseReply,
  RenewRequest,
  RenewReply,
  Reservable,
} from './common.ts'
import type { LockAcquire, LowerHoldCountRequest } from './lock.ts'

/** Acquires the lock for reading. `count` is the resulting hold count: 1 for a new owner, more for a re-entry. */
export interface ReadAcquire extends Reservable {
  readonly op: 'read.acquire'
  readonly name: string
  readonly owner: string
  /**
   * The owner id under which the caller holds the write lock, or an empty string. The holder of the write
   * lock may also acquire the read lock.
   */
  readonly writer: string
  /**
   * Set if the caller already holds the read lock. The new request must then not wait behind a queued writer,
   * because that would deadlock. Only engines that queue all waiters use this field.
   */
  readonly alreadyReading?: true
  readonly count: number
  readonly leaseMs: number
}

/** Acquires the lock for writing. `count` is the resulting hold count: 1 for a new owner, more for a re-entry. */
export type WriteAcquire = LockAcquire<'write.acquire'>

/** Any operation on a read/write lock. Owners are given without the `:write` suffix that a writer has in Redis. */
export type ReadWriteOperation =
  | ReadAcquire
  | LowerHoldCountRequest<'read.leave'>
  | ReleaseRequest<'read.release'>
  | RenewRequest<'read.renew'>
  | InspectRequest<'read.inspect'>
  | ForceReleaseRequest<'read.force'>
  | WriteAcquire
  | LowerHoldCountRequest<'write.leave'>
  | ReleaseRequest<'write.release'>
  | RenewRequest<'write.renew'>
  | InspectRequest<'write.inspect'>
  | ForceReleaseRequest<'write.force'>

/** The reply to each {@link ReadWriteOperation}. */
export interface ReadWriteReplies {
  'read.acquire': AcquireReply
  'read.leave': LeaveReply
  'read.release': ReleaseReply
  'read.renew': RenewReply
  /** A reader whose lease has expired is still listed, with a hold count of 0, until a release cleans it up. */
  'read.inspect': InspectReply
  'read.force': ForceReleaseReply
  'write.acquire': AcquireReply
  'write.leave': LeaveReply
  'write.release': ReleaseReply
  'write.renew': RenewReply
  'write.inspect': InspectReply
  'write.force': ForceReleaseReply
}
