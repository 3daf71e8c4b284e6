/**
 * What the processes of a safety run write down, and nothing else: the checker sees only this.
 *
 * All times are milliseconds of the machine's monotonic clock, which is the same in every process.
 */

import type { Acks } from './acks.js'
import type { Why } from './reasons.js'
import type { Thing } from './things.js'

/** What a worker tells about one call of `acquire`, `tryAcquire` or `using`, and the lease that came of it. */
export type CallEvent =
  /**
   * The call is about to be made. `waitMs` null: without end. `parent`: it is made inside that call's lease.
   * `whole`: it is no call of its own, but what that call of a multi-lock does with one member.
   */
  | {
      readonly is: 'invoke'
      readonly lock: string
      readonly waitMs: number | null
      readonly abortMs?: number | undefined
      readonly parent?: string | undefined
      readonly whole?: string | undefined
      /** Of a read/write lock. */
      readonly side?: 'read' | 'write' | undefined
      /** Of a semaphore; undefined: 1. */
      readonly permits?: number | undefined
      /** With a lease time of its own, and so without a watchdog. */
      readonly leased?: true | undefined
      /** A release may leave the lock closed for some time. */
      readonly keeps?: true | undefined
      /** The last round, when every worker gets every lock once more. */
      readonly final?: true | undefined
    }
  /** It has a lease. `until`: the local deadline; `ttlMs`: what the server was asked for. */
  | {
      readonly is: 'granted'
      readonly owner: string
      readonly until: number
      readonly ttlMs: number
      /** Of a fenced lock. */
      readonly token?: number | undefined
      /** Of permits. */
      readonly ids?: readonly string[] | undefined
    }
  /** It has none: busy at the end, aborted, or the code of an error. */
  | { readonly is: 'refused'; readonly why: string }
  /** The lease is still held; its local deadline is this now. */
  | { readonly is: 'until'; readonly until: number }
  /** `extend` is about to be called. */
  | { readonly is: 'extend'; readonly ttlMs: number }
  /** A renewal failed, or got no reply in time. */
  | { readonly is: 'renewal-failed' }
  /** The loss signal. */
  | { readonly is: 'lost'; readonly reason: string }
  /** The release is about to be made: from here on the worker does not believe in the lease. */
  | { readonly is: 'release' }
  | { readonly is: 'released'; readonly outcome: string }
  /** The canary was set, between `from` and the time of the event; `found`: the call whose canary sat there. */
  | { readonly is: 'entered'; readonly from: number; readonly found: string | null }
  /** The canary was taken out; `intact`: it still was this call's. */
  | { readonly is: 'left'; readonly from: number; readonly intact: boolean }
  /** The shared value was read: the call whose write it is. */
  | { readonly is: 'read'; readonly saw: string }
  /** The write is about to be sent; `assertHeld` has passed, unless it is one that a fence looks at. */
  | { readonly is: 'write'; readonly fenced?: true | undefined }
  /** The fence has refused the write, or the read before. */
  | { readonly is: 'stale' }
  /** The write was acknowledged. */
  | { readonly is: 'wrote' }

/** A latch that was counted down to the end. `lastAt`: when the last count-down was about to be sent. */
export interface LatchEvent {
  readonly is: 'latch'
  readonly latch: string
  readonly from: number
  readonly lastAt: number
  /** When its waiter was let go; null: never. */
  readonly openedAt: number | null
}

/** A semaphore without owners whose callers are all through. */
export interface SemaphoreEvent {
  readonly is: 'semaphore'
  readonly semaphore: string
  readonly from: number
  /** How many permits were out at once. */
  readonly most: number
  /** When there were first too many of them; undefined: never. */
  readonly overAt?: number | undefined
  /** For how long there were too many of them. */
  readonly overMs: number
  /** How many were there at the end. */
  readonly left: number
}

/** A lock was released while somebody waited for it. */
export interface HandOverEvent {
  readonly is: 'handed'
  readonly lock: string
  readonly from: number
  /** When the release was about to be sent. */
  readonly releasedAt: number
  /** When the one who waited had it; null: not in time. */
  readonly grantedAt: number | null
}

/** What a worker does to what all of them use together. */
export type GatheringEvent =
  /** Permits were out from the answer to the acquire until right before the release. `invokedAt`: first command. */
  | {
      readonly is: 'used'
      readonly semaphore: string
      readonly permits: number
      readonly invokedAt: number
      readonly from: number
      readonly to: number
    }
  /** An acquire or release had an unknown outcome, so these permits may be returned at any later time. */
  | {
      readonly is: 'unsettled'
      readonly semaphore: string
      readonly permits: number
      readonly invokedAt: number
    }
  /** A latch is about to be counted down. */
  | { readonly is: 'counted'; readonly latch: string }
  /** A waiter was let through. `from`: when it asked whether the latch is there. */
  | { readonly is: 'opened'; readonly latch: string; readonly from: number; readonly at: number }

/** What a worker tells about itself. */
export type ProcessEvent =
  | GatheringEvent
  | LatchEvent
  | SemaphoreEvent
  | HandOverEvent
  | { readonly is: 'began'; readonly client: string }
  /** The event loop stood still since `from`: the process was blocked, stopped, or got no processor. */
  | { readonly is: 'stall'; readonly from: number }
  /** It has closed everything and has nothing left to do; `left` counts what should be nothing. */
  | { readonly is: 'ended'; readonly left: number }

/** What the coordinator tells. */
export type WorldEvent =
  /** A fault begins; `on`: the process that it is for, null: everybody. */
  | { readonly is: 'fault'; readonly id: number; readonly fault: string; readonly on: string | null }
  /** It is over. */
  | { readonly is: 'heal'; readonly id: number }
  /** A look at the server, between `from` and the time of the event. `queue`: who waits, of a fair lock. */
  | {
      readonly is: 'seen'
      readonly from: number
      readonly lock: string
      readonly holders: readonly Holder[]
      readonly queue?: readonly string[] | undefined
    }
  /** A key was removed by force, between `from` and the time of the event. */
  | {
      readonly is: 'forced'
      readonly from: number
      readonly lock: string
      readonly fields: readonly string[]
      /** Of a red lock, which has lost the key on one member only. */
      readonly votes?: Votes | undefined
    }
  /** A server lost all keys, or a random part of them, between `from` and the time of the event. */
  | { readonly is: 'wiped'; readonly from: number; readonly slots?: Slots | undefined }
  /**
   * What a server took between `from` and the time of the event is lost with it, or thrown away by those who go on;
   * `why`: one of the expected violations.
   */
  | {
      readonly is: 'rolled-back'
      readonly from: number
      readonly why: Why
      /** From when another primary can exist. Undefined: from `from` for a split, otherwise from the event on. */
      readonly takeoverAt?: number | undefined
      readonly slots?: Slots | undefined
    }
  /** WAIT was answered behind scripts with these owners, or ids of permits. `acks` null: with an error. */
  | {
      readonly is: 'waited'
      readonly seat: number
      readonly way: number
      readonly owners: readonly string[]
      readonly asked: number
      readonly acks: number | null
    }
  /** A primary told a worker how many replicas are in step with it. */
  | { readonly is: 'replicas'; readonly seat: number; readonly way: number; readonly inStep: number }
  /** A process is gone; `killed`: by us. */
  | {
      readonly is: 'gone'
      readonly who: string
      readonly killed: boolean
      readonly how: string
    }
  /** No more faults; every worker finishes, gets every lock once more, and ends. */
  | { readonly is: 'drain'; readonly who: readonly string[] }
  /** What was left on the server at the end. */
  | { readonly is: 'remains'; readonly keys: readonly RemainingKey[]; readonly channels: readonly string[] }

/** The hash slots of the server that a loss hit. Where an event has none, the server has every key. */
export type Slots = readonly { readonly from: number; readonly to: number }[]

/** The votes that a red lock's other members had just before one member lost its key. */
export interface Votes {
  /** How many members the lock has in all. */
  readonly members: number
  /** `until`: when the vote expires unless it is renewed. */
  readonly others: readonly { readonly field: string; readonly until: number }[]
}

/** Who has a lock, as the server sees it. */
export interface Holder {
  /** The owner; `<owner>:write` for a writer, one of its ids for an owner of permits. */
  readonly field: string
  /** How often it has entered. */
  readonly count: number
}

/** A key at the end. */
export interface RemainingKey {
  readonly key: string
  /** Of a semaphore's number only. */
  readonly value?: string | undefined
  /** -1: none. */
  readonly ttlMs: number
}

/** Who and when. `process` is `world` for the coordinator, else `<place>.<life>`. */
interface Stamp {
  readonly t: number
  readonly process: string
}

/** One line of a history. */
export type Entry = Stamp & ((CallEvent & { readonly call: string }) | ProcessEvent | WorldEvent)

/** A line as it is written: the file says which process it is of. */
export type Line = Entry extends infer E ? (E extends Entry ? Omit<E, 'process'> : never) : never

/** What the run was made with, as far as the checks need it. */
export interface Terms {
  /** What grants wait for; undefined: there are no replicas. */
  readonly acks?: Acks | undefined
  /** How many replicas each primary has when nothing is broken. */
  readonly replicas?: number | undefined
  /** Servers send workers on to each other by addresses that lead past the proxies: not every WAIT is seen. */
  readonly redirects?: boolean | undefined
  /** Whether there are semaphores without owners. @defaultValue true */
  readonly bare?: boolean | undefined
  /** Whether the server counts nested holds. @defaultValue true */
  readonly counts?: boolean | undefined
  /** Everything that can be held, the members of multi-locks included. */
  readonly locks: readonly Thing[]
  /** The longest TTL that any lease may have. */
  readonly longestTtlMs: number
  readonly commandTimeoutMs: number
  /** How long the reply to a renewal may take while no process stalls and no fault delays it. */
  readonly renewalReplyMs: number
}
