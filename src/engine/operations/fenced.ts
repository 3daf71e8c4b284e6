/** The fenced lock: the re-entrant lock, with a token that grows with every grant. Everything but the acquire is the lock's. */
import type { AcquireReply, GrantedReply, PassRequest, PassReply, Reservable } from './common.js'

/** Takes a fenced lock: `count` 1 for a new owner, k + 1 for one that holds it k times. */
export interface FencedAcquire extends Reservable {
  readonly op: 'fenced.acquire'
  readonly name: string
  readonly owner: string
  readonly count: number
  readonly leaseMs: number
}

/** Reads the highest token that was given. */
export interface FencedToken {
  readonly op: 'fenced.token'
  readonly name: string
}

/** Raises the highest token to that of a store, unless it is as high: the next one will be higher than both. */
export interface FencedRaise {
  readonly op: 'fenced.raise'
  readonly name: string
  readonly floor: number
}

/** Under the token's name is something that is not a token, or one that cannot grow; nothing was changed. */
export interface BadTokenReply {
  readonly outcome: 'badToken'
  /** The token's key. */
  readonly key: string
}

/** The owner holds the lock. */
export interface FencedGrantedReply extends GrantedReply {
  /** The token is higher than all earlier ones, even for a repeated copy of one attempt. */
  readonly token: number
}

/** What a fenced acquire answers. */
export type FencedAcquireReply = Exclude<AcquireReply, GrantedReply> | FencedGrantedReply | BadTokenReply

/** What handing on a fenced lock answers: the next owner has a token of its own. */
export type FencedPassReply = Exclude<PassReply, GrantedReply> | FencedGrantedReply | BadTokenReply

/** The highest token; 0: none was given yet. */
export type FencedTokenReply = { readonly outcome: 'known'; readonly token: number } | BadTokenReply

/** The operations of the fenced lock that are not the lock's. */
export type FencedOperation = FencedAcquire | PassRequest<'fenced.pass'> | FencedToken | FencedRaise

/** The reply to each {@link FencedOperation}. */
export interface FencedReplies {
  'fenced.acquire': FencedAcquireReply
  'fenced.pass': FencedPassReply
  'fenced.token': FencedTokenReply
  'fenced.raise': FencedTokenReply
}
