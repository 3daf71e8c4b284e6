/**
 * The semaphore whose permits have ids and leases. Its owners are the permits of one acquire: their ids, 32 hex
 * characters each, joined by commas. The engine adds its own time: an expiry counts from the later of the client's
 * clock and the server's, and what has expired is judged by the earlier of the two.
 */
import type {
  WrongTypeReply,
  GrantedReply,
  ReleaseRequest,
  ReleaseReply,
  RenewRequest,
  RenewReply,
  Reservable,
  ReservedReply,
} from './common.js'

/** Takes one permit for each id of the owner, all or none. */
export interface PermitsAcquire extends Reservable {
  readonly op: 'permits.acquire'
  readonly name: string
  readonly owner: string
  /** How many permits there are in all, if nobody has said so before; undefined: then the acquire is refused. */
  readonly total: number | undefined
  readonly leaseMs: number
}

/** Gives permits back by their ids, whoever took them. */
export interface PermitsReleaseByIds {
  readonly op: 'permits.releaseByIds'
  readonly name: string
  readonly ids: readonly string[]
  /** True: nothing happens unless all are out. False: those that are out are given back. */
  readonly all: boolean
}

/** Lets a permit expire in `leaseMs` from now, sooner or later than before. A request is applied once. */
export interface PermitsUpdate {
  readonly op: 'permits.update'
  readonly name: string
  readonly id: string
  readonly leaseMs: number
  readonly request: string
}

/** Asks how long a permit is still out. */
export interface PermitsTtl {
  readonly op: 'permits.ttl'
  readonly name: string
  readonly id: string
}

/** Counts the permits. */
export interface PermitsCount {
  readonly op: 'permits.count'
  readonly name: string
}

/** Sets how many permits there are in all; `try-set`: only if nobody has said so before. A request is applied once. */
export interface PermitsSet<Op extends 'permits.set' | 'permits.try-set'> {
  readonly op: Op
  readonly name: string
  readonly permits: number
  readonly request: string
}

/** Changes the total number of permits by a difference. A request is applied once. */
export interface PermitsAdd {
  readonly op: 'permits.add'
  readonly name: string
  /** The difference, which may be negative. */
  readonly permits: number
  /** What the change starts from if nobody has set a number before. */
  readonly total: number | undefined
  readonly request: string
}

/** All permits are ours. */
export interface PermitsGrantedReply extends GrantedReply {
  /** How many are still available. */
  readonly left: number
  /** The total number of permits. */
  readonly total: number
  /** When the next permit expires, if none is available; `Infinity`: none does. */
  readonly ttlMs: number
}

/** What taking permits answers. `ttlMs`: when the next permit expires; `Infinity`: none does. */
export type PermitsAcquireReply =
  | PermitsGrantedReply
  | ReservedReply
  /** Too few are available, of those that there are in all. */
  | { readonly outcome: 'busy'; readonly available: number; readonly total: number; readonly ttlMs: number }
  /** A tombstone lies there: this owner was ended before. */
  | { readonly outcome: 'dead' }
  /** Nobody has said how many permits there are. */
  | { readonly outcome: 'uninitialised' }
  | WrongTypeReply

/** What giving back by ids answers. */
export type PermitsReleaseByIdsReply =
  | { readonly outcome: 'released'; readonly number: number }
  | { readonly outcome: 'unannounced'; readonly number: number }
  | { readonly outcome: 'none' }
  | WrongTypeReply

/** What a change of a permit's expiry answers. */
export type PermitsUpdateReply =
  { readonly outcome: 'updated' } | { readonly outcome: 'gone' } | WrongTypeReply

/** How long a permit is still out; `Infinity`: it never expires. */
export type PermitsTtlReply =
  { readonly outcome: 'held'; readonly ttlMs: number } | { readonly outcome: 'gone' } | WrongTypeReply

/** What counting answers. Expired permits count as available, even if nobody has taken them back yet. */
export type PermitsCountReply =
  | { readonly outcome: 'counted'; readonly available: number; readonly acquired: number }
  | { readonly outcome: 'uninitialised'; readonly acquired: number }
  | WrongTypeReply

/** What setting the number of permits answers. */
export type PermitsSetReply =
  | { readonly outcome: 'set' }
  | { readonly outcome: 'unannounced' }
  /** There is a number already. */
  | { readonly outcome: 'exists' }
  | WrongTypeReply

/** What changing the number answers. */
export type PermitsAddReply =
  | Exclude<PermitsSetReply, { readonly outcome: 'exists' }>
  /** Nothing was changed, because the total or the available permits would leave the range ±(2^53−1). */
  | { readonly outcome: 'overflow' }

/** The operations of the semaphore with leases. */
export type PermitsOperation =
  | PermitsAcquire
  | ReleaseRequest<'permits.release'>
  | RenewRequest<'permits.renew'>
  | PermitsReleaseByIds
  | PermitsUpdate
  | PermitsTtl
  | PermitsCount
  | PermitsSet<'permits.set'>
  | PermitsSet<'permits.try-set'>
  | PermitsAdd

/** The reply to each {@link PermitsOperation}. */
export interface PermitsReplies {
  'permits.acquire': PermitsAcquireReply
  'permits.release': ReleaseReply
  'permits.renew': RenewReply
  'permits.releaseByIds': PermitsReleaseByIdsReply
  'permits.update': PermitsUpdateReply
  'permits.ttl': PermitsTtlReply
  'permits.count': PermitsCountReply
  'permits.set': PermitsSetReply
  'permits.try-set': PermitsSetReply
  'permits.add': PermitsAddReply
}
