/** The operations of the re-entrant lock, on which the fair, fenced and spin locks build. */
import type {
  AcquireReply,
  ForceReleaseRequest,
  ForceReleaseReply,
  InspectRequest,
  InspectReply,
  LeaveReply,
  HandOffRequest,
  HandOffReply,
  ReleaseRequest,
  ReleaseReply,
  RenewRequest,
  RenewReply,
  Reservable,
} from './common.js'

/** Acquires a re-entrant lock. `count` is the resulting hold count: 1 for a new owner, more for a re-entry. */
export interface LockAcquire extends Reservable {
  readonly op: 'lock.acquire'
  readonly name: string
  readonly owner: string
  readonly count: number
  readonly leaseMs: number
}

/** Lowers an owner's hold count to `count` (at least 1). */
export interface LowerHoldCountRequest<Op extends string> {
  readonly op: Op
  readonly name: string
  readonly owner: string
  readonly count: number
}

/** The operations of the re-entrant lock. */
export type LockOperation =
  | LockAcquire
  | LowerHoldCountRequest<'lock.leave'>
  | HandOffRequest<'lock.pass'>
  | ReleaseRequest<'lock.release'>
  | RenewRequest<'lock.renew'>
  | InspectRequest<'lock.inspect'>
  | ForceReleaseRequest<'lock.force'>

/** The reply to each {@link LockOperation}. */
export interface LockReplies {
  'lock.acquire': AcquireReply
  'lock.leave': LeaveReply
  'lock.pass': HandOffReply
  'lock.release': ReleaseReply
  'lock.renew': RenewReply
  'lock.inspect': InspectReply
  'lock.force': ForceReleaseReply
}
