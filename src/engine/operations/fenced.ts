/**
 * The operations of the fenced lock: a re-entrant lock that issues a higher fencing token with every grant. It uses
 * the `lock.*` operations for everything that involves no token.
 */
import type { AcquireReply, GrantedReply, HandOffRequest, HandOffReply, Reservable } from './common.ts'
import type { Waitlisted } from './waitlist.ts'

/** Where tokens come from: the last token plus 1, or the store's time in microseconds if that is higher. */
export type FencingTokens = 'counter' | 'clock'

/** An operation that may issue a token. */
export interface TokenRequest {
  /** @defaultValue `'counter'` */
  readonly fencingTokens?: FencingTokens | undefined
}

/** Acquires a fenced lock. `count` is the resulting hold count: 1 for a new owner, more for a re-entry. */
export interface FencedAcquire extends Reservable, Waitlisted, TokenRequest {
  readonly op: 'fenced.acquire'
  readonly name: string
  readonly owner: string
  readonly count: number
  readonly leaseMs: number
}

/** Hands a fenced lock to the next owner. */
export interface FencedPass extends HandOffRequest<'fenced.pass'>, TokenRequest {}

/** Reads the highest token issued so far. */
export interface FencedToken {
  readonly op: 'fenced.token'
  readonly name: string
}

/**
 * A request to raise the fencing token counter to at least `floor`. It is used to make the next token higher
 * than any token that a protected resource has already seen.
 */
export interface FencedRaise {
  readonly op: 'fenced.raise'
  readonly name: string
  readonly floor: number
}

/** The token key holds unrelated data, or the counter has reached its maximum. Nothing was changed. */
export interface BadTokenReply {
  readonly outcome: 'badToken'
  /** The name of the key that stores the token counter. */
  readonly key: string
}

/** The owner holds the lock and has a new fencing token. */
export interface FencedGrantedReply extends GrantedReply {
  /**
   * The fencing token. It is higher than all earlier tokens, even if this request is a duplicate of one that
   * was already granted.
   */
  readonly token: number
}

/** The reply to `fenced.acquire`. */
export type FencedAcquireReply = Exclude<AcquireReply, GrantedReply> | FencedGrantedReply | BadTokenReply

/** The reply to `fenced.pass`. The next owner gets a new token. */
export type FencedPassReply = Exclude<HandOffReply, GrantedReply> | FencedGrantedReply | BadTokenReply

/** The highest token issued so far, or 0 if there is none. */
export type FencedTokenReply = { readonly outcome: 'known'; readonly token: number } | BadTokenReply

/** The operations that the fenced lock does not share with the re-entrant lock. */
export type FencedOperation = FencedAcquire | FencedPass | FencedToken | FencedRaise

/** The reply to each {@link FencedOperation}. */
export interface FencedReplies {
  'fenced.acquire': FencedAcquireReply
  'fenced.pass': FencedPassReply
  'fenced.token': FencedTokenReply
  'fenced.raise': FencedTokenReply
}
