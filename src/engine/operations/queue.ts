/** The queue of the instances that wait for an exclusive lock. See [the model](../model/queue.ts). */

/** The part of an acquire request that lets earlier waiters go first. */
export interface Queueable {
  /** The instance's id in the queue. If it is undefined, the queue never blocks the request. */
  readonly waiter?: string | undefined
}

/** Changes the queue. It neither reads nor changes the lock itself. */
export interface QueueUpdate {
  readonly op: 'queue.update'
  readonly family: 'lock' | 'mutex'
  readonly name: string
  /** Lower-case hexadecimal digits. */
  readonly waiter: string
  /** `join` also serves to read the waiter's place. `skip` is a `leave` that also removes the waiters ahead. */
  readonly action: 'join' | 'leave' | 'skip'
  /** How long the instance's oldest caller has waited, in whole milliseconds. Only `join` uses it. */
  readonly waitedMs: number
}

/** The number of waiters ahead of the one that has joined, and the first of all. */
export interface QueuePlaceReply {
  readonly outcome: 'joined'
  readonly ahead: number
  readonly first: string
}

/** The reply to {@link QueueUpdate}. */
export interface QueueReplies {
  'queue.update': QueuePlaceReply | { readonly outcome: 'left' }
}
