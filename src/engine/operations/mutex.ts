/** The operations of the mutex: a lock without re-entry, stored as a string that names its owner. */
import type {
  AcquireReply,
  ForceReleaseRequest,
  ForceReleaseReply,
  InspectRequest,
  InspectReply,
  ReleaseRequest,
  ReleaseReply,
  RenewRequest,
  RenewReply,
  Reservable,
} from './common.ts'
import type { Waitlisted } from './waitlist.ts'

/** Acquires a mutex for a new owner. */
export interface MutexAcquire extends Reservable, Waitlisted {
  readonly op: 'mutex.acquire'
  readonly name: string
  readonly owner: string
  readonly leaseMs: number
}

/** Any operation on a mutex. */
export type MutexOperation =
  | MutexAcquire
  | ReleaseRequest<'mutex.release'>
  | RenewRequest<'mutex.renew'>
  | InspectRequest<'mutex.inspect'>
  | ForceReleaseRequest<'mutex.force'>

/** The reply to each {@link MutexOperation}. */
export interface MutexReplies {
  'mutex.acquire': AcquireReply
  'mutex.release': ReleaseReply
  'mutex.renew': RenewReply
  'mutex.inspect': InspectReply
  'mutex.force': ForceReleaseReply
}
