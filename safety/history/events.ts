/**
 * The events that the processes of a safety run record. They are the checker's only input, and `--histories`
 * saves them in this format.
 *
 * All times are milliseconds on the machine's monotonic clock, which every process shares.
 */

import type { Acks } from '../runner/deployments.ts'
import type { RemovalCause, RollbackCause } from '../checks/causes.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

/** An event that a worker records about one `acquire`, `tryAcquire` or `using` call and its lease. */
export type CallEvent =
  /**
   * The call is about to start. `waitMs` is null for an unlimited wait. `parent` is the ID of the call whose
   * lease encloses this call. `whole` is set if the event describes one member of a multi-lock, and is the ID
   * of the multi-lock's call.
   */
  | {
      readonly is: 'invoke'
      readonly lock: string
      readonly waitMs: number | null
      readonly abortMs?: number | undefined
      readonly parent?: string | undefined
      readonly whole?: string | undefined
      /** The requested side of a read/write lock. */
      readonly side?: 'read' | 'write' | undefined
      /** The number of permits requested from a semaphore; 1 if undefined. */
      readonly permits?: number | undefined
      /** The call has a fixed lease time, so the watchdog does not renew it. */
      readonly leased?: true | undefined
      /** Set if the call used `minHold`. The lock may then stay taken after the caller has released it. */
      readonly keeps?: true | undefined
      /**
       * Set if the call was made after all faults had ended, when every worker acquires every lock once more.
       */
      readonly final?: true | undefined
    }
  /** The call got a lease. `until` is the local deadline, and `ttlMs` is the TTL requested from the server. */
  | {
      readonly is: 'granted'
      readonly owner: string
      readonly until: number
      readonly ttlMs: number
      /** The fencing token, for a fenced lock. */
      readonly token?: number | undefined
      /** The permit IDs, for a semaphore. */
      readonly ids?: readonly string[] | undefined
    }
  /** The call got no lease. `why` is `busy`, or the code or name of the error. */
  | { readonly is: 'refused'; readonly why: string }
  /** The lease is still held, and `until` is its current local deadline. */
  | { readonly is: 'until'; readonly until: number }
  /** `extend` is about to be called. */
  | { readonly is: 'extend'; readonly ttlMs: number }
  /** A renewal failed, or got no reply in time. */
  | { readonly is: 'renewal-failed' }
  /** The lease's abort signal fired. */
  | { readonly is: 'lost'; readonly reason: string }
  /** The release is about to be sent. From here on the worker does not rely on the lease. */
  | { readonly is: 'release' }
  | { readonly is: 'released'; readonly outcome: string }
  /**
   * The holder entered the critical section and set its marker (the canary), between `from` and the time of
   * the event. `found` is the ID of the call whose canary was still set, or null.
   */
  | { readonly is: 'entered'; readonly from: number; readonly found: string | null }
  /**
   * The holder left the critical section. `intact` is false if its marker (the canary) had been replaced or
   * removed.
   */
  | { readonly is: 'left'; readonly from: number; readonly intact: boolean }
  /** The holder read the protected value. `saw` is the ID of the call that had written that value. */
  | { readonly is: 'read'; readonly saw: string }
  /**
   * The holder is about to write the protected value. With `fenced`, the resource checks the write's fencing
   * token. Otherwise the holder has just passed `assertHeld`.
   */
  | { readonly is: 'write'; readonly fenced?: true | undefined }
  /** The resource rejected the holder's read or write, because the fencing token was stale. */
  | { readonly is: 'stale' }
  /** The write was acknowledged. */
  | { readonly is: 'wrote' }

/**
 * The result of one latch test, in which a worker sets a latch's count, waits for the latch and counts it
 * down to zero. `lastAt` is the time just before the last count-down was sent.
 */
export interface LatchEvent {
  readonly is: 'latch'
  readonly latch: string
  readonly from: number
  readonly lastAt: number
  /** When the waiter resumed, or null if it never did. */
  readonly openedAt: number | null
}

/**
 * The result of one test in which several callers acquired and released permits of a new semaphore. The
 * permits have no lease, so they never expire.
 */
export interface SemaphoreEvent {
  readonly is: 'semaphore'
  readonly semaphore: string
  readonly from: number
  /** The highest number of permits in use at once. */
  readonly most: number
  /** When more permits were first in use than the semaphore has, or undefined if that never happened. */
  readonly overAt?: number | undefined
  /** The total time during which more permits were in use than the semaphore has. */
  readonly overMs: number
  /** The number of permits that were available after all callers had finished. */
  readonly left: number
}

/** A lock was released while another caller waited for it. */
export interface HandOverEvent {
  readonly is: 'handed'
  readonly lock: string
  readonly from: number
  /** The time just before the holder sent its release command. */
  readonly releasedAt: number
  /** When the waiter got the lock, or null if it timed out. */
  readonly grantedAt: number | null
}

/** A lease of default length was granted at `from`, and had no renewal before `to`. */
export interface IdleLeaseEvent {
  readonly is: 'idle'
  readonly lock: string
  readonly from: number
  readonly to: number
}

/** An event on a semaphore or latch that all workers share. */
export type SharedObjectEvent =
  /**
   * A worker held `permits` permits of a semaphore from the time `from` to the time `to`. `invokedAt` is when
   * the worker started to acquire them.
   */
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
  /**
   * A wait for the latch ended at time `at` because the latch was open. `from` is when the waiter first read
   * the latch.
   */
  | { readonly is: 'opened'; readonly latch: string; readonly from: number; readonly at: number }

/** A worker event that does not belong to a call. */
export type ProcessEvent =
  | SharedObjectEvent
  | LatchEvent
  | SemaphoreEvent
  | HandOverEvent
  | IdleLeaseEvent
  | { readonly is: 'began'; readonly client: string }
  /** The event loop stalled from `from` until the event: the process was blocked, stopped or starved of CPU. */
  | { readonly is: 'stall'; readonly from: number }
  /**
   * The worker has shut down. `left` counts the held locks, waiters, local wait queues and pending
   * commands that the library still tracked. It should be 0.
   */
  | { readonly is: 'ended'; readonly left: number }

/** An event that the coordinator records. */
export type CoordinatorEvent =
  /** A fault begins. `on` is the affected process, or null for all processes. */
  | { readonly is: 'fault'; readonly id: number; readonly fault: string; readonly on: string | null }
  /** The fault with this ID has ended. */
  | { readonly is: 'heal'; readonly id: number }
  /**
   * A snapshot of a lock on the server, taken between `from` and the time of the event. `queue` lists a fair
   * lock's waiters.
   */
  | {
      readonly is: 'seen'
      readonly from: number
      readonly lock: string
      readonly holders: readonly Holder[]
      readonly queue?: readonly string[] | undefined
    }
  /** A fault removed the holders in `fields` from a lock, between `from` and the time of the event. */
  | {
      readonly is: 'forced'
      readonly from: number
      readonly why: RemovalCause
      readonly lock: string
      readonly fields: readonly string[]
      /**
       * The owners that still held the lock on the servers that the fault did not affect. It is set only for
       * a red lock, which is stored on several servers.
       */
      readonly votes?: Votes | undefined
    }
  /** A server lost all keys, or a random part of them, between `from` and the time of the event. */
  | {
      readonly is: 'wiped'
      readonly from: number
      readonly why: RemovalCause
      readonly slots?: Slots | undefined
    }
  /**
   * A server that was gone at `killedAt` was started without its data at `from`, and accepted connections at the time
   * of the event.
   */
  | { readonly is: 'restarted'; readonly from: number; readonly killedAt: number }
  /** A server kept evicting random keys from `from` until the time of the event. */
  | { readonly is: 'evicting'; readonly from: number; readonly slots?: Slots | undefined }
  /**
   * The writes that a server accepted between `from` and the time of the event may have been lost, for the
   * reason `why`.
   */
  | {
      readonly is: 'rolled-back'
      readonly from: number
      readonly why: RollbackCause
      /**
       * The earliest time at which a replica can have become the new primary. Defaults to `from` if the
       * writes were lost in a split brain (`why` is `split`), and to the time of this event in all other
       * cases.
       */
      readonly takeoverAt?: number | undefined
      readonly slots?: Slots | undefined
    }
  /**
   * A server replied to a WAIT command that covered the grants to `owners` (owner IDs or permit IDs). `acks`
   * is null for an error reply. `seat` is the worker's number, and `way` is the index of the worker's proxy.
   */
  | {
      readonly is: 'waited'
      readonly seat: number
      readonly way: number
      readonly owners: readonly string[]
      readonly asked: number
      readonly acks: number | null
    }
  /** A primary reported to a worker that `inStep` replicas are in sync. */
  | { readonly is: 'replicas'; readonly seat: number; readonly way: number; readonly inStep: number }
  /**
   * A Sentinel, or the primary of `slots` in a cluster, gave a worker grounds to write off a replica that had stopped
   * following its primary by the time `stoppedBy`.
   */
  | {
      readonly is: 'write-off'
      readonly seat: number
      readonly way: number
      readonly stoppedBy: number
      readonly slots?: Slots | undefined
    }
  /** A worker process exited. `killed` says whether the coordinator killed it. */
  | {
      readonly is: 'gone'
      readonly who: string
      readonly killed: boolean
      /** The time just before the coordinator sent SIGKILL. */
      readonly killedAt?: number | undefined
      readonly how: string
    }
  /** Fault injection has ended. The listed workers finish their calls, run the final round and exit. */
  | { readonly is: 'drain'; readonly who: readonly string[] }
  /** The keys and subscriptions that remained on the servers at the end. */
  | { readonly is: 'remains'; readonly keys: readonly RemainingKey[]; readonly channels: readonly string[] }

/**
 * The ranges of Redis Cluster hash slots on a server that lost data. An event without slots affects all keys.
 */
export type Slots = readonly { readonly from: number; readonly to: number }[]

/**
 * The owners of a red lock on its remaining servers, read just before one server lost the lock's key. A red
 * lock (Redlock) belongs to the owner that has the key on a majority of independent servers.
 */
export interface Votes {
  /** The total number of servers that the red lock uses. */
  readonly members: number
  /**
   * The owners that hold the lock on the servers that did not lose the key. `field` is the owner ID, and
   * `until` is when that server's key expires unless it is renewed.
   */
  readonly others: readonly { readonly field: string; readonly until: number }[]
}

/** A holder of a lock, as recorded on the server. */
export interface Holder {
  /** The owner ID, `<owner>:write` for a writer, or a permit ID for a semaphore. */
  readonly field: string
  /** The re-entry count. */
  readonly count: number
}

/** A key that remained at the end of the run. */
export interface RemainingKey {
  readonly key: string
  /** The value of a semaphore's counter or of a reservation. */
  readonly value?: string | undefined
  /** The remaining TTL, or -1 if the key has none. */
  readonly ttlMs: number
}

/**
 * When an event happened (`t`), and which process recorded it. The coordinator's process name is `world`. A
 * worker's is `<worker number>.<start count>`, where the count increases with each restart.
 */
interface EventStamp {
  readonly t: number
  readonly process: string
}

/** One event of a history, with its time and source. */
export type Entry = EventStamp & ((CallEvent & { readonly call: string }) | ProcessEvent | CoordinatorEvent)

/** An event as stored in a journal, where the file name identifies the process. */
export type JournalLine = Entry extends infer E ? (E extends Entry ? Omit<E, 'process'> : never) : never

/** The parameters of a run that the checks need. */
export interface RunConfig {
  /** How many replicas must acknowledge a grant. Undefined if the topology has no Redis replicas. */
  readonly acks?: Acks | undefined
  /**
   * Whether Sentinels or a cluster decide failovers, so that one loses no grant or renewal unless they had written off
   * the promoted replica. @defaultValue false
   */
  readonly hasWitness?: boolean | undefined
  /** How many servers must give grounds to write off a replica. @defaultValue 1 */
  readonly writeOffQuorum?: number | undefined
  /** How many replicas each healthy primary has. */
  readonly replicas?: number | undefined
  /**
   * Whether the servers can redirect workers to addresses that bypass the proxies. The proxies record the
   * replies to WAIT commands, so some of those replies are then missing from the history.
   */
  readonly redirects?: boolean | undefined
  /** Whether the run has calm periods, in which the starvation check must judge writers. @defaultValue true */
  readonly hasCalmPeriods?: boolean | undefined
  /** Whether the store supports semaphores without leases. @defaultValue true */
  readonly hasUnleasedPermits?: boolean | undefined
  /** Whether the server stores a re-entry count for each owner. @defaultValue true */
  readonly counts?: boolean | undefined
  /** Whether the store frees a renewed lease as soon as its process has ended. @defaultValue false */
  readonly releasesOnExit?: boolean | undefined
  /** Whether processes that wait for an exclusive lock take turns through a waitlist. @defaultValue false */
  readonly hasWaitlists?: boolean | undefined
  /** Whether the workers use clock tokens. @defaultValue false */
  readonly clockTokens?: boolean | undefined
  /** All locks of the run, including the members of multi-locks. */
  readonly locks: readonly LockSpec[]
  /** The workers' `lockWatchdogTimeout`. */
  readonly watchdogMs: number
  /** The longest TTL that any lease may have. */
  readonly longestTtlMs: number
  readonly commandTimeoutMs: number
  /**
   * The maximum time that a renewal may take to get its reply under normal conditions, without faults or
   * process stalls.
   */
  readonly renewalReplyMs: number
}
