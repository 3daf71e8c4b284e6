/** The read/write lock: one object with two sides, each of which is asked for by itself. */
import type {
  AcquireReply,
  ForceRequest,
  ForceReply,
  InspectRequest,
  InspectReply,
  LeaveReply,
  ReleaseRequest,
  ReleaseReply,
  RenewRequest,
  RenewReply,
  Reservable,
} from './common.js'
import type { LeaveRequest } from './lock.js'

/** Takes the lock for reading: `count` 1 for a new owner, k + 1 for one that holds it k times. */
export interface ReadAcquire extends Reservable {
  readonly op: 'read.acquire'
  readonly name: string
  readonly owner: string
  /** The owner that may hold the lock for writing and lets this reader in beside itself; empty: none. */
  readonly writer: string
  /** The caller reads already, so that it must not wait for a writer that waits for it. Left out where nobody keeps an order. */
  readonly alreadyReading?: true
  readonly count: number
  readonly leaseMs: number
}

/** Takes the lock for writing. */
export interface WriteAcquire extends Reservable {
  readonly op: 'write.acquire'
  readonly name: string
  readonly owner: string
  readonly count: number
  readonly leaseMs: number
}

/** The operations of the read/write lock. Owners are those of the leases, without what marks a writer in Redis. */
export type ReadWriteOperation =
  | ReadAcquire
  | LeaveRequest<'read.leave'>
  | ReleaseRequest<'read.release'>
  | RenewRequest<'read.renew'>
  | InspectRequest<'read.inspect'>
  | ForceRequest<'read.force'>
  | WriteAcquire
  | LeaveRequest<'write.leave'>
  | ReleaseRequest<'write.release'>
  | RenewRequest<'write.renew'>
  | InspectRequest<'write.inspect'>
  | ForceRequest<'write.force'>

/** The reply to each {@link ReadWriteOperation}. */
export interface ReadWriteReplies {
  'read.acquire': AcquireReply
  'read.leave': LeaveReply
  'read.release': ReleaseReply
  'read.renew': RenewReply
  /** A reader whose hold has run out is still there, with a count of 0, until somebody leaves. */
  'read.inspect': InspectReply
  'read.force': ForceReply
  'write.acquire': AcquireReply
  'write.leave': LeaveReply
  'write.release': ReleaseReply
  'write.renew': RenewReply
  'write.inspect': InspectReply
  'write.force': ForceReply
}
