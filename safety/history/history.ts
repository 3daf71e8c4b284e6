/** Indexes the events of a run into calls, holds, faults and server snapshots for the checks. */
import { slotOf } from '../../src/stores/redis/clients/slot.ts'
import { CAUSES, REMOVAL_FAULT_NAMES, type RemovalCause, type RollbackCause } from '../checks/causes.ts'
import type {
  Entry,
  SharedObjectEvent,
  HandOverEvent,
  Holder,
  IdleLeaseEvent,
  LatchEvent,
  SemaphoreEvent,
  Slots,
  RunConfig,
  Votes,
} from './events.ts'
import { intersects, isLongStall, type Span } from './intervals.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

/** One acquire call and its outcome. */
export interface Attempt {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly parent: string | undefined
  /**
   * The ID of the enclosing multi-lock call. It is set only if this attempt is for one of the locks that make
   * up a multi-lock.
   */
  readonly whole: string | undefined
  readonly side: 'read' | 'write' | undefined
  readonly permits: number
  readonly invokedAt: number
  /** The maximum time for which the call waits for the lock before it times out or is aborted. */
  readonly waitMs: number
  readonly final: boolean
  /** The call has a fixed lease time, so the watchdog does not renew it. */
  readonly leased: boolean
  /** Whether the call set `minHold`. If so, the lock may stay taken after the caller has released it. */
  readonly keeps: boolean
  /** When the call was granted or refused. */
  endedAt: number | undefined
  refusal: string | undefined
  hold: Hold | undefined
}

/** One successful acquire. The server granted the lock at an unknown moment within the time span. */
export interface Grant extends Span {
  readonly attempt: Attempt
  /** The earliest time at which the key can expire if it is never renewed. */
  readonly until: number
}

/**
 * The state that all leases with the same owner ID share on one lock. An owner has several leases if it
 * re-enters the lock, or if the lock passes between callers in one process.
 */
export interface Ownership {
  /** The lease times in ms that this owner's calls requested from the server. */
  readonly ttls: number[]
  /**
   * The time until which the worker considers the lock held, according to the latest deadline that it
   * recorded.
   */
  until: number
  /** The owner's first acquisition of the lock, followed by its re-entrant acquisitions. */
  readonly grants: [Grant, ...Grant[]]
  /** The time and new deadline of each renewal or re-entry that the worker recorded. */
  readonly renewals: { readonly at: number; readonly until: number }[]
  /** The times at which an attempt to renew the lease failed. */
  readonly failedRenewals: number[]
  /**
   * Whether the watchdog alone renews the lease. False if a call set a fixed lease time or called `extend`.
   */
  watched: boolean
}

/** The record of one lease: its grant, its end, and the holder's accesses to the protected resource. */
export interface Hold {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly owner: string
  /**
   * The IDs under which the server stores this lease: the owner ID for a lock, or the permit IDs for a
   * semaphore.
   */
  readonly fields: readonly string[]
  readonly attempt: Attempt
  readonly grantedAt: number
  readonly token: number | undefined
  readonly ownership: Ownership
  lost: { readonly at: number; readonly reason: string } | undefined
  releaseAt: number | undefined
  /** When its process was killed, if the store may free the lease from then on. */
  killedAt: number | undefined
  released: { readonly at: number; readonly outcome: string } | undefined
  entered: (Span & { readonly found: string | null }) | undefined
  left: (Span & { readonly intact: boolean }) | undefined
  saw: string | undefined
  writeAt: number | undefined
  wroteAt: number | undefined
  /** Whether the holder sent its write with a fencing token for the resource to check. */
  fenced: boolean
  /** Whether the resource rejected the holder's fencing token as stale. */
  stale: boolean
}

export interface FaultSpan extends Span {
  readonly id: number
  readonly fault: string
  readonly on: string | null
  readonly healed: boolean
}

/** The holders and queue of a lock, read from the server at some time in the span. */
export interface Snapshot extends Span {
  readonly lock: string
  readonly holders: readonly Holder[]
  readonly queue: readonly string[]
}

/** The holders that a fault removed from a lock, at an unknown moment within the time span. */
export interface Removal extends Span {
  readonly why: RemovalCause
  readonly lock: string
  readonly fields: readonly string[]
  readonly votes: Votes | undefined
}

/** A data loss, such as a flush or a rollback, that may affect any key on one server. */
export interface ServerLoss extends Span {
  readonly slots: Slots | undefined
}

/** A flush, a round of evictions or a restart without data. */
export interface Wipe extends ServerLoss {
  readonly why: RemovalCause
}

/** A restart without data. The span lasts from the start of the new process until it accepted connections. */
export interface Restart extends Span {
  /** A time at which the old process was gone. */
  readonly killedAt: number
}

/** A period during which a server accepted writes that may later have been lost, typically in a failover. */
export interface Rollback extends ServerLoss {
  /**
   * The earliest time at which a replica can have become the new primary. Before that time, clients still
   * read from the old primary, so they cannot notice that writes will be lost.
   */
  readonly takeoverAt: number
  readonly why: RollbackCause
}

/** The exit of a worker process. */
export interface ProcessExit {
  readonly at: number
  readonly killed: boolean
  readonly how: string
}

/** A reply to WAIT. */
export interface WaitReply {
  readonly at: number
  readonly asked: number
  /** The number of acknowledgements, or undefined if WAIT failed. */
  readonly acks: number | undefined
}

/**
 * The number of in-sync replicas that a primary reported to a worker. The worker has one proxy for each
 * server, and `way` is the index of the proxy that carried the report.
 */
export interface ReplicaCount {
  readonly at: number
  readonly way: number
  readonly inStep: number
}

type SharedEvent<I extends SharedObjectEvent['is']> = Extract<SharedObjectEvent, { readonly is: I }>

type LeftoversEvent = Extract<Entry, { readonly is: 'remains' }>

/**
 * If the reply to a snapshot request takes longer than this, the server or the coordinator is assumed to have
 * stalled.
 */
const SLOW_POLL_MS = 20

/** The events of a run, indexed for the checks. */
export class History {
  readonly config: RunConfig
  readonly entries: readonly Entry[]
  readonly attempts = new Map<string, Attempt>()
  readonly holds: Hold[] = []
  readonly faults: FaultSpan[] = []
  readonly snapshots: Snapshot[] = []
  /**
   * The periods in which the coordinator was waiting unusually long for a snapshot. Each period starts
   * `SLOW_POLL_MS` after the request was sent, and ends with the reply.
   */
  readonly slowPolls: Span[] = []
  readonly removals: Removal[] = []
  readonly #wipes: Wipe[] = []
  readonly restarts: Restart[] = []
  /** The periods in which a server kept evicting random keys. */
  readonly evictions: ServerLoss[] = []
  readonly rollbacks: Rollback[] = []
  /**
   * The failovers and crashes that may have lost releases, but no acquisitions. A lost release keeps a lock
   * taken for longer, but cannot lead to two simultaneous holders.
   */
  readonly undoneReleases: Rollback[] = []
  /**
   * The replies to the Redis WAIT commands that followed each acquisition, keyed by owner ID or permit ID.
   */
  readonly waitReplies = new Map<string, WaitReply[]>()
  /** The numbers of in-sync replicas that primaries reported to each worker, keyed by worker number. */
  readonly replicaCounts = new Map<string, ReplicaCount[]>()
  /** For each process, the times at which a renewal of any lease failed. */
  readonly failedRenewals = new Map<string, number[]>()
  readonly latches: (LatchEvent & { readonly t: number })[] = []
  readonly semaphores: (SemaphoreEvent & { readonly t: number })[] = []
  readonly handOvers: (HandOverEvent & { readonly t: number; readonly process: string })[] = []
  readonly idleLeases: (IdleLeaseEvent & { readonly process: string })[] = []
  /** For each semaphore that all workers share, the periods in which a worker held permits. */
  readonly uses = new Map<string, (SharedEvent<'used'> & { readonly t: number })[]>()
  readonly unsettled: SharedEvent<'unsettled'>[] = []
  /** For each latch that all workers share, the times at which count-downs were sent. */
  readonly counted = new Map<string, number[]>()
  readonly opened: SharedEvent<'opened'>[] = []
  readonly exits = new Map<string, ProcessExit>()
  /**
   * For each worker that shut down normally, the number of held locks, waiters, local wait queues and pending
   * commands that the library still tracked at exit.
   */
  readonly pendingAtExit = new Map<string, number>()
  /** The client library that each process used. */
  readonly clientByProcess = new Map<string, string>()
  drain: { readonly at: number; readonly who: readonly string[] } | undefined
  remains: LeftoversEvent | undefined
  /**
   * The leases that a worker reported as lost and later reported as held again. A lost lease must stay lost,
   * so each entry is a violation.
   */
  readonly revived: { readonly hold: Hold; readonly at: number }[] = []
  readonly #writeOffs: Extract<Entry, { readonly is: 'write-off' }>[] = []
  readonly #ownerships = new Map<string, Ownership>()
  readonly #stalls = new Map<string, Span[]>()
  readonly #disruptions = new Map<string, readonly Span[]>()
  readonly #holdsByLock = new Map<string, Hold[]>()
  readonly #activeFaults = new Map<number, Extract<Entry, { readonly is: 'fault' }>>()

  constructor(entries: readonly Entry[], config: RunConfig) {
    this.entries = entries
    this.config = config
    for (const entry of entries) this.#indexEvent(entry)
    for (const fault of this.#activeFaults.values()) this.#addFaultSpan(fault, Infinity)
    this.faults.sort((a, b) => a.from - b.from)
  }

  /** Returns the spans in which the process could not run. */
  stalls(process: string): readonly Span[] {
    return this.#stalls.get(process) ?? []
  }

  /**
   * Returns the spans in which a worker process may have been unable to receive replies. These are the faults
   * that affect the worker, and long stalls of the worker or of the coordinator, which runs the proxies.
   */
  disruptions(process: string): readonly Span[] {
    const cachedSpans = this.#disruptions.get(process)
    if (cachedSpans !== undefined) return cachedSpans
    const stalls = [...this.stalls(process), ...this.stalls('world')].filter(isLongStall)
    const spans = [...this.faultsOn(process), ...stalls]
    this.#disruptions.set(process, spans)
    return spans
  }

  /** Returns the spans in which a process, the coordinator or a server stalled, however briefly. */
  pauses(process: string): readonly Span[] {
    return [...this.stalls(process), ...this.stalls('world'), ...this.slowPolls]
  }

  /** Returns the faults that may affect a process. */
  faultsOn(process: string): readonly FaultSpan[] {
    return this.faults.filter(({ on }) => on === null || on === process)
  }

  /** Returns the faults that may delay a process's commands. Faults that only remove keys are left out. */
  outages(process: string): readonly FaultSpan[] {
    const removalFaultNames: readonly string[] = Object.values(REMOVAL_FAULT_NAMES)
    return this.faultsOn(process).filter(({ fault }) => !removalFaultNames.includes(fault))
  }

  /** Returns the periods in which the server that stores `key` may have lost writes. */
  rollbacksOf(key: string): readonly Rollback[] {
    return this.rollbacks.filter((rollback) => affectsKey(rollback, key))
  }

  /** The flushes, evictions and restarts without data on the server that has this key. */
  wipesOf(key: string): readonly Wipe[] {
    return this.#wipes.filter((wipe) => affectsKey(wipe, key))
  }

  /** Returns the periods in which the server that stores `key` kept evicting keys. */
  evictionsOf(key: string): readonly ServerLoss[] {
    return this.evictions.filter((eviction) => affectsKey(eviction, key))
  }

  /** Returns the outermost call that encloses `attempt`. */
  root(attempt: Attempt): Attempt {
    const parentAttempt = attempt.parent === undefined ? undefined : this.attempts.get(attempt.parent)
    return parentAttempt === undefined ? attempt : this.root(parentAttempt)
  }

  /** Returns the holds of a lock in grant order. */
  holdsOf(lock: string): readonly Hold[] {
    return this.#holdsByLock.get(lock) ?? []
  }

  /** Returns the specification of the lock with this name. */
  spec(lock: string): LockSpec | undefined {
    return this.config.locks.find(({ name }) => name === lock)
  }

  /** The names of all locks except multi-locks, which are checked through their members. */
  get simpleLockNames(): readonly string[] {
    return this.config.locks.filter(({ members }) => members === undefined).map(({ name }) => name)
  }

  /** The time of the last event. */
  get end(): number {
    return this.entries.at(-1)?.t ?? 0
  }

  #indexEvent(entry: Entry): void {
    if ('call' in entry) this.#indexCallEvent(entry)
    else this.#indexNonCallEvent(entry)
  }

  #indexCallEvent(entry: Extract<Entry, { readonly call: string }>): void {
    const attempt = this.attempts.get(entry.call)
    if (entry.is === 'invoke') this.attempts.set(entry.call, createAttempt(entry))
    else if (attempt === undefined) throw new Error(`call ${entry.call} was never invoked`)
    else if (entry.is === 'granted' || entry.is === 'refused') this.#indexOutcome(attempt, entry)
    else if (attempt.hold === undefined) throw new Error(`call ${entry.call} was never granted`)
    else this.#indexHoldEvent(attempt.hold, entry)
  }

  #indexOutcome(attempt: Attempt, entry: Extract<Entry, { readonly is: 'granted' | 'refused' }>): void {
    attempt.endedAt = entry.t
    if (entry.is === 'refused') attempt.refusal = entry.why
    else {
      attempt.hold = createHold(attempt, entry, this.#updateOwnership(attempt, entry))
      this.holds.push(attempt.hold)
      append(this.#holdsByLock, attempt.lock, attempt.hold)
    }
  }

  #updateOwnership(
    attempt: Attempt,
    { t, owner, until, ttlMs }: Extract<Entry, { readonly is: 'granted' }>,
  ): Ownership {
    const key = `${attempt.lock} ${owner} ${attempt.side ?? ''}`
    const existingOwnership = this.#ownerships.get(key)
    // Estimate when the lock would expire without any renewal. `until` may already include a renewal, because
    // a multi-lock renews the locks that it holds while it waits for the others. For a lock that is part of a
    // multi-lock, subtract the duration of the multi-lock's acquire call to get a lower bound.
    const multiLockAttempt = this.attempts.get(attempt.whole ?? '')
    const unrenewedDeadline =
      multiLockAttempt === undefined ? until : until - (t - multiLockAttempt.invokedAt)
    const grant = { attempt, from: Math.min(t, until - ttlMs), to: t, until: unrenewedDeadline }
    const ownership: Ownership = existingOwnership ?? {
      ttls: [],
      until,
      grants: [grant],
      renewals: [],
      failedRenewals: [],
      watched: true,
    }
    this.#ownerships.set(key, ownership)
    // A re-entry resets the key's TTL, so it counts as a renewal. Passing the lock to another caller in the
    // same process sends no command, so that does not count.
    const isReentry = existingOwnership !== undefined && this.#isNestedInOwner(attempt, attempt.lock, owner)
    if (isReentry) ownership.grants.push({ ...grant, from: attempt.invokedAt })
    if (isReentry || until > ownership.until + 1) ownership.renewals.push({ at: t, until })
    ownership.until = Math.max(ownership.until, until)
    ownership.ttls.push(ttlMs)
    if (attempt.leased) ownership.watched = false
    return ownership
  }

  /** Whether the call was made inside a critical section in which `owner` already holds `lock`. */
  #isNestedInOwner({ parent = '' }: Attempt, lock: string, owner: string): boolean {
    const parentAttempt = this.attempts.get(parent)
    if (parentAttempt === undefined) return false
    return (
      (parentAttempt.lock === lock && parentAttempt.hold?.owner === owner) ||
      this.#isNestedInOwner(parentAttempt, lock, owner)
    )
  }

  #indexHoldEvent(hold: Hold, entry: Extract<Entry, { readonly call: string }>): void {
    const { t } = entry
    switch (entry.is) {
      case 'until':
        if (hold.lost !== undefined) this.revived.push({ hold, at: t })
        // Workers record the same deadline repeatedly, and rounding shifts it by less than 1 ms. Only a
        // larger increase is a renewal.
        if (entry.until > hold.ownership.until + 1)
          hold.ownership.renewals.push({ at: t, until: entry.until })
        hold.ownership.until = Math.max(hold.ownership.until, entry.until)
        break
      case 'renewal-failed':
        hold.ownership.failedRenewals.push(t)
        append(this.failedRenewals, hold.process, t)
        break
      case 'extend':
        hold.ownership.ttls.push(entry.ttlMs)
        hold.ownership.watched = false
        break
      case 'lost':
        hold.lost ??= { at: t, reason: entry.reason }
        break
      case 'release':
        hold.releaseAt = t
        break
      case 'released':
        hold.released = { at: t, outcome: entry.outcome }
        break
      case 'entered':
        hold.entered = { from: entry.from, to: t, found: entry.found }
        break
      case 'left':
        hold.left = { from: entry.from, to: t, intact: entry.intact }
        break
      case 'read':
        hold.saw = entry.saw
        break
      case 'write':
        hold.writeAt = t
        hold.fenced = entry.fenced === true
        break
      case 'stale':
        hold.stale = true
        break
      case 'wrote':
        hold.wroteAt = t
        break
      default:
      // `#indexCallEvent` handles the remaining call events.
    }
  }

  #indexNonCallEvent(entry: Exclude<Entry, { readonly call: string }>): void {
    const { t } = entry
    switch (entry.is) {
      case 'began':
        this.clientByProcess.set(entry.process, entry.client)
        break
      case 'stall':
        append(this.#stalls, entry.process, { from: entry.from, to: t })
        break
      case 'latch':
        this.latches.push(entry)
        break
      case 'semaphore':
        this.semaphores.push(entry)
        break
      case 'handed':
        this.handOvers.push(entry)
        break
      case 'idle':
        this.idleLeases.push(entry)
        break
      case 'used':
        append(this.uses, entry.semaphore, entry)
        break
      case 'unsettled':
        this.unsettled.push(entry)
        break
      case 'counted':
        append(this.counted, entry.latch, t)
        break
      case 'opened':
        this.opened.push(entry)
        break
      case 'ended':
        this.pendingAtExit.set(entry.process, entry.left)
        break
      case 'fault':
        this.#activeFaults.set(entry.id, entry)
        break
      case 'heal': {
        const fault = this.#activeFaults.get(entry.id)
        if (fault !== undefined) this.#addFaultSpan(fault, t)
        this.#activeFaults.delete(entry.id)
        break
      }
      case 'seen':
        this.snapshots.push({
          ...{ from: entry.from, to: t, lock: entry.lock },
          ...{ holders: entry.holders, queue: entry.queue ?? [] },
        })
        if (t - entry.from > SLOW_POLL_MS) this.slowPolls.push({ from: entry.from + SLOW_POLL_MS, to: t })
        break
      case 'forced':
        this.removals.push({
          from: entry.from,
          to: t,
          why: entry.why,
          lock: entry.lock,
          fields: entry.fields,
          votes: entry.votes,
        })
        break
      case 'wiped':
        this.#wipes.push({ from: entry.from, to: t, why: entry.why, slots: entry.slots })
        break
      case 'restarted':
        this.restarts.push({ from: entry.from, to: t, killedAt: entry.killedAt })
        break
      case 'evicting':
        this.evictions.push({ from: entry.from, to: t, slots: entry.slots })
        break
      case 'rolled-back':
        this.#addRollback(entry)
        break
      case 'waited':
        for (const owner of entry.owners)
          append(this.waitReplies, owner, { at: t, asked: entry.asked, acks: entry.acks ?? undefined })
        break
      case 'replicas':
        append(this.replicaCounts, String(entry.seat), { at: t, way: entry.way, inStep: entry.inStep })
        break
      case 'write-off':
        this.#writeOffs.push(entry)
        break
      case 'gone':
        this.exits.set(entry.who, { at: t, killed: entry.killed, how: entry.how })
        if (this.config.releasesOnExit === true) this.#endHoldsWithProcess(entry)
        break
      case 'drain':
        this.drain = { at: t, who: entry.who }
        break
      case 'remains':
        this.remains = entry
    }
  }

  /** A lease with a fixed time or a `minHold` must outlive its process, so it still counts as held. */
  #endHoldsWithProcess({ who, killedAt }: Extract<Entry, { readonly is: 'gone' }>): void {
    for (const hold of this.holds)
      if (hold.process === who && !hold.attempt.leased && !hold.attempt.keeps) hold.killedAt = killedAt
  }

  #addRollback({
    from,
    t: to,
    why,
    slots,
    takeoverAt,
  }: Extract<Entry, { readonly is: 'rolled-back' }>): void {
    const rollback = { from, to, why, slots, takeoverAt: takeoverAt ?? (why === 'split' ? from : to) }
    if (this.config.hasWitness === true) {
      this.rollbacks.push({ ...rollback, why: 'unconfirmed' })
      // Only the writes between the write-off and the promotion can lack the new primary's confirmation.
      const writtenOff = { from: this.#writtenOffAt(rollback), to: rollback.takeoverAt }
      if (writtenOff.from < writtenOff.to)
        this.rollbacks.push({ ...rollback, ...writtenOff, why: 'written-off' })
      return
    }
    const onlyUndoesReleases = 'onlyUndoesReleases' in CAUSES[rollback.why]
    ;(onlyUndoesReleases ? this.undoneReleases : this.rollbacks).push(rollback)
  }

  /** Returns when enough witnesses had written off a replica that stopped at `from`, or `Infinity` if they had not. */
  #writtenOffAt({ from, slots }: ServerLoss): number {
    const writeOffs = this.#writeOffs.filter(
      (writeOff) => writeOff.stoppedBy >= from && shareSlots(writeOff.slots, slots),
    )
    const firstOfEachServer = [...Map.groupBy(writeOffs, ({ way }) => way).values()].map(
      ([first]) => first?.t,
    )
    return firstOfEachServer[(this.config.writeOffQuorum ?? 1) - 1] ?? Infinity
  }

  #addFaultSpan({ id, fault, on, t }: Extract<Entry, { readonly is: 'fault' }>, to: number): void {
    this.faults.push({ id, fault, on, from: t, to, healed: to !== Infinity })
  }
}

function affectsKey({ slots }: ServerLoss, key: string): boolean {
  if (slots === undefined) return true
  const slot = slotOf(key)
  return slots.some(({ from, to }) => from <= slot && slot <= to)
}

function shareSlots(left: Slots | undefined, right: Slots | undefined): boolean {
  if (left === undefined || right === undefined) return true
  return left.some((range) => right.some((other) => intersects(range, other)))
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [item])
  else list.push(item)
}

function createAttempt(entry: Extract<Entry, { readonly is: 'invoke' }>): Attempt {
  const {
    call,
    process,
    lock,
    parent,
    whole,
    side,
    permits = 1,
    t,
    waitMs,
    abortMs,
    final,
    keeps,
    leased,
  } = entry
  return {
    ...{ call, process, lock, parent, whole, side, permits },
    invokedAt: t,
    waitMs: Math.min(waitMs ?? Infinity, abortMs ?? Infinity),
    final: final === true,
    leased: leased === true,
    keeps: keeps === true,
    endedAt: undefined,
    refusal: undefined,
    hold: undefined,
  }
}

function createHold(
  attempt: Attempt,
  entry: Extract<Entry, { readonly is: 'granted' }>,
  ownership: Ownership,
): Hold {
  const { call, process, lock } = attempt
  const { owner, t: grantedAt, token, ids } = entry
  return {
    ...{ call, process, lock, owner, attempt, grantedAt, token, ownership },
    fields: ids ?? [attempt.side === 'write' ? `${owner}:write` : owner],
    lost: undefined,
    releaseAt: undefined,
    killedAt: undefined,
    released: undefined,
    entered: undefined,
    left: undefined,
    saw: undefined,
    writeAt: undefined,
    wroteAt: undefined,
    fenced: false,
    stale: false,
  }
}

/**
 * Returns the span in which the worker believed that it held the lock: from the grant to the release call, loss
 * signal, local deadline or `killedAt`, whichever came first.
 */
export function believedHeldSpan(hold: Hold): Span {
  const { grantedAt, ownership, lost, releaseAt = Infinity, killedAt = Infinity } = hold
  return { from: grantedAt, to: Math.min(ownership.until, lost?.at ?? Infinity, releaseAt, killedAt) }
}
