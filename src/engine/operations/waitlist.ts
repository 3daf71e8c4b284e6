/** The order of the instances that wait for an exclusive lock. See [the model](../model/waitlist.ts). */

export interface WaitlistTerms {
  readonly family: 'lock' | 'mutex' | 'read-write'
  /** How long the first waiter may be silent before it is asked whether it is alive. */
  readonly silenceMs: number
  /** How long it then has to answer. */
  readonly answerMs: number
}

/** The part of an acquire request that lets earlier waiters go first. */
export interface Waitlisted {
  /** The instance's id, in lower-case hexadecimal digits. If it is undefined, the waitlist never blocks the request. */
  readonly waiter?: string | undefined
  /** If set, the engine follows the attempt with a {@link WaitlistUpdate} that reports its outcome. */
  readonly joins?: WaitlistTerms | undefined
}

export type WaitlistedAcquire = Waitlisted & { readonly name: string; readonly waitedMs?: number | undefined }

/** The part of a refusal that tells a waiter its rank. */
export interface WaitlistRank {
  /** The number of waiters ahead. It may be undefined if the request does not join, or if the update has failed. */
  readonly ahead?: number | undefined
}

/** Reports what has happened to a waiter. It neither reads nor changes the lock itself. */
export interface WaitlistUpdate extends WaitlistTerms {
  readonly op: 'waitlist.update'
  readonly name: string
  readonly waiter: string
  /** The outcome of the waiter's attempt, or `left` if it waits no longer. `reserved` means that the lock was free. */
  readonly event: 'granted' | 'busy' | 'reserved' | 'left'
  /** How long the instance's oldest caller has waited, in whole milliseconds. */
  readonly waitedMs: number
}

/** The reply to {@link WaitlistUpdate}. `ahead` is 0 if the waiter has no entry any more. */
export interface WaitlistReplies {
  'waitlist.update': { readonly outcome: 'updated'; readonly ahead: number }
}
