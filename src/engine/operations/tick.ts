/**
 * The operations on a scheduled job's last tick, which `once()` uses. The record never expires, and has a name of
 * its own, so that no lock operation of any version touches it.
 */
import type { GrantedReply, WrongTypeReply } from './common.js'

/** Returns the name of the tick record of the job whose lock is stored as `lockName`. */
export function tickNameOf(lockName: string): string {
  return `holdfast_tick:${lockName}`
}

/** The latest tick that has started. */
export interface TickRecord {
  /** The scheduled time, in whole epoch milliseconds. */
  readonly atMs: number
  /** The owner of the lock under which the tick runs or ran. */
  readonly owner: string
}

/** Records a tick as started, if it is later than the stored one. A repeated request is granted again. */
export interface TickClaim extends TickRecord {
  readonly op: 'tick.claim'
  readonly name: string
  /** How far the tick may be ahead of the store's clock. */
  readonly toleranceMs: number
}

/** Reads the last tick. */
export interface TickInspect {
  readonly op: 'tick.inspect'
  readonly name: string
}

/** The operations on a tick record. */
export type TickOperation = TickClaim | TickInspect

/** The reply to each {@link TickOperation}. */
export interface TickReplies {
  /** `taken`: this tick or a later one has started. `ahead`: the tick is beyond the tolerance. */
  'tick.claim':
    | GrantedReply
    | { readonly outcome: 'taken' }
    | { readonly outcome: 'ahead'; readonly aheadMs: number }
    | WrongTypeReply
  'tick.inspect': ({ readonly outcome: 'known' } & TickRecord) | { readonly outcome: 'none' } | WrongTypeReply
}
