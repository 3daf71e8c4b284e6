/** Indexes the events of a run into calls, holds, faults and server snapshots for the checks. */
import { slotOf } from '../src/stores/redis/clients/slot.js'
import { EXPECTED, REMOVALS, type Why } from './reasons.js'
import type {
  Entry,
  GatheringEvent,
  HandOverEvent,
  Holder,
  LatchEvent,
  SemaphoreEvent,
  Slots,
  Terms,
  Votes,
} from './history.js'
import { isLong, type Span } from './intervals.js'
import type { Thing } from './things.js'

/** One acquire call and its outcome. */
export interface Attempt {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly parent: string | undefined
  /** The multi-lock call that this member record belongs to. */
  readonly whole: string | undefined
  readonly side: 'read' | 'write' | undefined
  readonly permits: number
  readonly invokedAt: number
  /** The longest that the call may wait, until its timeout or abort. */
  readonly waitMs: number
  readonly final: boolean
  /** The call has a fixed lease time, so the watchdog does not renew it. */
  readonly leased: boolean
  /** The call has a minimum hold, so the lock may stay taken after the release. */
  readonly keeps: boolean
  /** When it was granted or refused. */
  endedAt: number | undefined
  refusal: string | undefined
  hold: Hold | undefined
}

/** A grant. The server executed it at some time in the span. */
export interface Grant extends Span {
  readonly attempt: Attempt
  /** The key lasts at least until then without any renewal. */
  readonly until: number
}

/** The state shared by all leases of one owner, including nested leases and local hand-overs. */
export interface Tenure {
  /** The TTLs requested from the server. */
  readonly ttls: number[]
  /** The latest local deadline that the worker recorded. */
  until: number
  /** The grant that created the owner on the server, then those of nested calls. */
  readonly grants: [Grant, ...Grant[]]
  /** When the worker recorded a nested entry or a later deadline than before, and that deadline. */
  readonly renewals: { readonly at: number; readonly until: number }[]
  /** When renewals failed. */
  readonly failedRenewals: number[]
  /** Whether only the watchdog sets the TTL, with no fixed lease time and no `extend` call. */
  watched: boolean
}

/** One lease and what its holder did during it. */
export interface Hold {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly owner: string
  /** The holder fields that represent the lease on the server: one owner field, or its permit IDs. */
  readonly fields: readonly string[]
  readonly attempt: Attempt
  readonly grantedAt: number
  readonly token: number | undefined
  readonly tenure: Tenure
  lost: { readonly at: number; readonly reason: string } | undefined
  releaseAt: number | undefined
  released: { readonly at: number; readonly outcome: string } | undefined
  entered: (Span & { readonly found: string | null }) | undefined
  left: (Span & { readonly intact: boolean }) | undefined
  saw: string | undefined
  writeAt: number | undefined
  wroteAt: number | undefined
  /** The write went through a fence. */
  fenced: boolean
  /** The fence rejected the holder's token. */
  stale: boolean
}

export interface FaultSpan extends Span {
  readonly id: number
  readonly fault: string
  readonly on: string | null
  readonly healed: boolean
}

/** The holders and queue of a lock, read from the server at some time in the span. */
export interface Look extends Span {
  readonly lock: string
  readonly holders: readonly Holder[]
  readonly queue: readonly string[]
}

/** A fault removed these holder fields at some time in the span. */
export interface Theft extends Span {
  readonly lock: string
  readonly fields: readonly string[]
  readonly votes: Votes | undefined
}

/** A loss that can hit any key of one server. */
export interface ServerLoss extends Span {
  readonly slots: Slots | undefined
}

/** The writes that a server accepted in this span may be lost. */
export interface Rollback extends ServerLoss {
  /** Before this time the old primary is the only one, and still has everything. */
  readonly takeoverAt: number
  readonly why: Why
}

/** The exit of a worker process. */
export interface Ending {
  readonly at: number
  readonly killed: boolean
  readonly how: string
}

/** A reply to WAIT. */
export interface Answer {
  readonly at: number
  readonly asked: number
  /** The number of acknowledgements, or undefined if WAIT failed. */
  readonly acks: number | undefined
}

/** The number of replicas in sync that a primary reported through the proxy with index `way`. */
export interface Count {
  readonly at: number
  readonly way: number
  readonly inStep: number
}

type Told<I extends GatheringEvent['is']> = Extract<GatheringEvent, { readonly is: I }>

type Remains = Extract<Entry, { readonly is: 'remains' }>

/** A poll that takes longer shows that the server, or the coordinator, was not running. */
const SLOW_LOOK_MS = 20

/** The events of a run, indexed for the checks. */
export class Story {
  readonly terms: Terms
  readonly entries: readonly Entry[]
  readonly attempts = new Map<string, Attempt>()
  readonly holds: Hold[] = []
  readonly faults: FaultSpan[] = []
  readonly looks: Look[] = []
  /** The parts of polls that exceeded `SLOW_POLL_MS`. */
  readonly slowLooks: Span[] = []
  readonly thefts: Theft[] = []
  readonly #wipes: ServerLoss[] = []
  readonly rollbacks: Rollback[] = []
  /** Rollbacks that can only undo releases, and so excuse no second holder. */
  readonly returns: Rollback[] = []
  /** The replies to WAIT, keyed by the owner or permit ID of the grant. */
  readonly answers = new Map<string, Answer[]>()
  /** The reported replica counts, keyed by worker number. */
  readonly counts = new Map<string, Count[]>()
  readonly latches: (LatchEvent & { readonly t: number })[] = []
  readonly semaphores: (SemaphoreEvent & { readonly t: number })[] = []
  readonly handOvers: (HandOverEvent & { readonly t: number; readonly process: string })[] = []
  /** The uses of each shared semaphore. */
  readonly uses = new Map<string, (Told<'used'> & { readonly t: number })[]>()
  readonly unsettled: Told<'unsettled'>[] = []
  /** The count-down times of each shared latch. */
  readonly counted = new Map<string, number[]>()
  readonly opened: Told<'opened'>[] = []
  readonly endings = new Map<string, Ending>()
  /** The number of items still pending in each worker that shut down normally. */
  readonly ended = new Map<string, number>()
  /** The client library that each process used. */
  readonly beginnings = new Map<string, string>()
  drain: { readonly at: number; readonly who: readonly string[] } | undefined
  remains: Remains | undefined
  /** The leases that a worker recorded as held after it had recorded their loss. */
  readonly revived: { readonly hold: Hold; readonly at: number }[] = []
  readonly #tenures = new Map<string, Tenure>()
  readonly #stalls = new Map<string, Span[]>()
  readonly #troubles = new Map<string, readonly Span[]>()
  readonly #holdsOf = new Map<string, Hold[]>()
  readonly #open = new Map<number, Extract<Entry, { readonly is: 'fault' }>>()

  constructor(entries: readonly Entry[], terms: Terms) {
    this.entries = entries
    this.terms = terms
    for (const entry of entries) this.#read(entry)
    for (const fault of this.#open.values()) this.#fault(fault, Infinity)
    this.faults.sort((a, b) => a.from - b.from)
  }

  /** Returns the spans in which the process could not run. */
  stalls(process: string): readonly Span[] {
    return this.#stalls.get(process) ?? []
  }

  /**
   * Returns the spans in which replies may not have reached a process: faults, and long stalls of it or the
   * coordinator.
   */
  troubles(process: string): readonly Span[] {
    const known = this.#troubles.get(process)
    if (known !== undefined) return known
    const stalls = [...this.stalls(process), ...this.stalls('world')].filter(isLong)
    const found = [...this.faultsOn(process), ...stalls]
    this.#troubles.set(process, found)
    return found
  }

  /** Returns the faults that may affect a process. */
  faultsOn(process: string): readonly FaultSpan[] {
    return this.faults.filter(({ on }) => on === null || on === process)
  }

  /** The faults that may delay the commands of a process: all but those that only remove keys. */
  outages(process: string): readonly FaultSpan[] {
    const removals: readonly string[] = Object.values(REMOVALS)
    return this.faultsOn(process).filter(({ fault }) => !removals.includes(fault))
  }

  /** The rollbacks on the server that has this key. */
  rollbacksOf(key: string): readonly Rollback[] {
    return this.rollbacks.filter((rollback) => hits(rollback, key))
  }

  /** The flushes and evictions on the server that has this key. */
  wipesOf(key: string): readonly ServerLoss[] {
    return this.#wipes.filter((wipe) => hits(wipe, key))
  }

  /** Returns the outermost call that encloses `attempt`. */
  root(attempt: Attempt): Attempt {
    const around = attempt.parent === undefined ? undefined : this.attempts.get(attempt.parent)
    return around === undefined ? attempt : this.root(around)
  }

  /** Returns the holds of a lock in grant order. */
  of(lock: string): readonly Hold[] {
    return this.#holdsOf.get(lock) ?? []
  }

  /** Returns the specification of the lock with this name. */
  thing(lock: string): Thing | undefined {
    return this.terms.locks.find(({ name }) => name === lock)
  }

  /** The names of all locks except multi-locks, which are checked through their members. */
  get singles(): readonly string[] {
    return this.terms.locks.filter(({ members }) => members === undefined).map(({ name }) => name)
  }

  /** The time of the last event. */
  get end(): number {
    return this.entries.at(-1)?.t ?? 0
  }

  #read(entry: Entry): void {
    if ('call' in entry) this.#readCall(entry)
    else this.#readOther(entry)
  }

  #readCall(entry: Extract<Entry, { readonly call: string }>): void {
    const attempt = this.attempts.get(entry.call)
    if (entry.is === 'invoke') this.attempts.set(entry.call, attemptOf(entry))
    else if (attempt === undefined) throw new Error(`call ${entry.call} was never invoked`)
    else if (entry.is === 'granted' || entry.is === 'refused') this.#answer(attempt, entry)
    else if (attempt.hold === undefined) throw new Error(`call ${entry.call} was never granted`)
    else this.#readHold(attempt.hold, entry)
  }

  #answer(attempt: Attempt, entry: Extract<Entry, { readonly is: 'granted' | 'refused' }>): void {
    attempt.endedAt = entry.t
    if (entry.is === 'refused') attempt.refusal = entry.why
    else {
      attempt.hold = holdOf(attempt, entry, this.#tenure(attempt, entry))
      this.holds.push(attempt.hold)
      append(this.#holdsOf, attempt.lock, attempt.hold)
    }
  }

  #tenure(attempt: Attempt, { t, owner, until, ttlMs }: Extract<Entry, { readonly is: 'granted' }>): Tenure {
    const key = `${attempt.lock} ${owner} ${attempt.side ?? ''}`
    const before = this.#tenures.get(key)
    // A multi-lock renews its members while it waits for the rest, so their first deadline may stem from a renewal.
    const whole = this.attempts.get(attempt.whole ?? '')
    const own = whole === undefined ? until : until - (t - whole.invokedAt)
    const grant = { attempt, from: Math.min(t, until - ttlMs), to: t, until: own }
    const tenure: Tenure = before ?? {
      ttls: [],
      until,
      grants: [grant],
      renewals: [],
      failedRenewals: [],
      watched: true,
    }
    this.#tenures.set(key, tenure)
    // A nested entry renews the key. A local hand-over sends no command.
    const enters = before !== undefined && this.#isInside(attempt, attempt.lock, owner)
    if (enters) tenure.grants.push({ ...grant, from: attempt.invokedAt })
    if (enters || until > tenure.until + 1) tenure.renewals.push({ at: t, until })
    tenure.until = Math.max(tenure.until, until)
    tenure.ttls.push(ttlMs)
    if (attempt.leased) tenure.watched = false
    return tenure
  }

  /** Whether a call is nested in a lease of this owner. */
  #isInside({ parent = '' }: Attempt, lock: string, owner: string): boolean {
    const around = this.attempts.get(parent)
    if (around === undefined) return false
    return (around.lock === lock && around.hold?.owner === owner) || this.#isInside(around, lock, owner)
  }

  #readHold(hold: Hold, entry: Extract<Entry, { readonly call: string }>): void {
    const { t } = entry
    switch (entry.is) {
      case 'until':
        if (hold.lost !== undefined) this.revived.push({ hold, at: t })
        // Workers record the same deadline repeatedly with sub-millisecond jitter, which is not a renewal.
        if (entry.until > hold.tenure.until + 1) hold.tenure.renewals.push({ at: t, until: entry.until })
        hold.tenure.until = Math.max(hold.tenure.until, entry.until)
        break
      case 'renewal-failed':
        hold.tenure.failedRenewals.push(t)
        break
      case 'extend':
        hold.tenure.ttls.push(entry.ttlMs)
        hold.tenure.watched = false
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
      // `#readCall` handles the remaining call events.
    }
  }

  #readOther(entry: Exclude<Entry, { readonly call: string }>): void {
    const { t } = entry
    switch (entry.is) {
      case 'began':
        this.beginnings.set(entry.process, entry.client)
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
        this.ended.set(entry.process, entry.left)
        break
      case 'fault':
        this.#open.set(entry.id, entry)
        break
      case 'heal': {
        const fault = this.#open.get(entry.id)
        if (fault !== undefined) this.#fault(fault, t)
        this.#open.delete(entry.id)
        break
      }
      case 'seen':
        this.looks.push({
          ...{ from: entry.from, to: t, lock: entry.lock },
          ...{ holders: entry.holders, queue: entry.queue ?? [] },
        })
        if (t - entry.from > SLOW_LOOK_MS) this.slowLooks.push({ from: entry.from + SLOW_LOOK_MS, to: t })
        break
      case 'forced':
        this.thefts.push({
          from: entry.from,
          to: t,
          lock: entry.lock,
          fields: entry.fields,
          votes: entry.votes,
        })
        break
      case 'wiped':
        this.#wipes.push({ from: entry.from, to: t, slots: entry.slots })
        break
      case 'rolled-back':
        this.#rolledBack(entry)
        break
      case 'waited':
        for (const owner of entry.owners)
          append(this.answers, owner, { at: t, asked: entry.asked, acks: entry.acks ?? undefined })
        break
      case 'replicas':
        append(this.counts, String(entry.seat), { at: t, way: entry.way, inStep: entry.inStep })
        break
      case 'gone':
        this.endings.set(entry.who, { at: t, killed: entry.killed, how: entry.how })
        break
      case 'drain':
        this.drain = { at: t, who: entry.who }
        break
      case 'remains':
        this.remains = entry
    }
  }

  #rolledBack({ from, t: to, why, slots, takeoverAt }: Extract<Entry, { readonly is: 'rolled-back' }>): void {
    const rollback = { from, to, why, slots, takeoverAt: takeoverAt ?? (why === 'split' ? from : to) }
    const isReturn = 'ofReleases' in EXPECTED[rollback.why]
    ;(isReturn ? this.returns : this.rollbacks).push(rollback)
  }

  #fault({ id, fault, on, t }: Extract<Entry, { readonly is: 'fault' }>, to: number): void {
    this.faults.push({ id, fault, on, from: t, to, healed: to !== Infinity })
  }
}

function hits({ slots }: ServerLoss, key: string): boolean {
  if (slots === undefined) return true
  const slot = slotOf(key)
  return slots.some(({ from, to }) => from <= slot && slot <= to)
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [item])
  else list.push(item)
}

function attemptOf(entry: Extract<Entry, { readonly is: 'invoke' }>): Attempt {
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

function holdOf(attempt: Attempt, entry: Extract<Entry, { readonly is: 'granted' }>, tenure: Tenure): Hold {
  const { call, process, lock } = attempt
  const { owner, t: grantedAt, token, ids } = entry
  return {
    ...{ call, process, lock, owner, attempt, grantedAt, token, tenure },
    fields: ids ?? [attempt.side === 'write' ? `${owner}:write` : owner],
    lost: undefined,
    releaseAt: undefined,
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
 * signal or local deadline, whichever came first.
 */
export function belief(hold: Hold): Span {
  const { grantedAt, tenure, lost, releaseAt } = hold
  return { from: grantedAt, to: Math.min(tenure.until, lost?.at ?? Infinity, releaseAt ?? Infinity) }
}
