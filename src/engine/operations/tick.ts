/**
 * The operations on a scheduled job's two records: its last tick and its last run. They never expire, and have names
 * of their own, so that no lock operation of any version touches them.
 */
import type { GrantedReply, WrongTypeReply } from './common.ts'

/** Returns the name of the tick record of the job whose lock is stored as `lockName`. */
export function tickNameOf(lockName: string): string {
  return `holdfast_tick:${lockName}`
}

/** Returns the name of a job's run record. It starts like the tick record's, so the same ACL rule covers it. */
export function runNameOf(lockName: string): string {
  return `${tickNameOf(lockName)}:holdfast_run`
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

/** Reads the text of a tick record or a run record. It is empty if there is no record. */
export interface RecordInspect {
  readonly op: 'record.inspect'
  readonly name: string
}

/**
 * Replaces a record that is still `expected` with a run record, or deletes it if `text` is empty. A repeated request
 * is granted again. A late one is harmless, because every text names an owner and so is stored only once.
 */
export interface RecordReplace {
  readonly op: 'record.replace'
  readonly name: string
  readonly expected: string
  readonly text: string
}

/** Reads how far the stored tick is ahead of the store's clock. The reply is 0 if it is not. */
export interface ClockInspect {
  readonly op: 'clock.inspect'
  readonly name: string
}

/** The operations on a job's records. */
export type TickOperation = TickClaim | TickInspect | RecordInspect | RecordReplace | ClockInspect

/** The reply to each {@link TickOperation}. */
export interface TickReplies {
  /** `taken`: this tick or a later one has started. `ahead`: the tick is beyond the tolerance. */
  'tick.claim':
    | GrantedReply
    | { readonly outcome: 'taken' }
    | { readonly outcome: 'ahead'; readonly aheadMs: number }
    | WrongTypeReply
  'tick.inspect': ({ readonly outcome: 'known' } & TickRecord) | { readonly outcome: 'none' } | WrongTypeReply
  'record.inspect': { readonly outcome: 'known'; readonly text: string } | WrongTypeReply
  /** `taken`: the record has another text. */
  'record.replace': GrantedReply | { readonly outcome: 'taken'; readonly text: string } | WrongTypeReply
  'clock.inspect': { readonly outcome: 'known'; readonly aheadMs: number } | WrongTypeReply
}
