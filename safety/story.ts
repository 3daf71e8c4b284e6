/** A history put in order: calls with what came of them, faults, and looks at the server. */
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

/** One call of acquire. */
export interface Attempt {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly parent: string | undefined
  /** The call of the multi-lock that this is a part of. */
  readonly whole: string | undefined
  readonly side: 'read' | 'write' | undefined
  readonly permits: number
  readonly invokedAt: number
  /** How long it may take: until the wait is over or it is aborted. */
  readonly waitMs: number
  readonly final: boolean
  /** With a lease time of its own, and so without a watchdog. */
  readonly leased: boolean
  /** A release may leave the lock closed for some time. */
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

/** What the leases of one owner have in common: nested ones, and those that callers of a process hand on. */
export interface Tenure {
  /** The TTLs that the server was asked for. */
  readonly ttls: number[]
  /** The latest local deadline that the worker told. */
  until: number
  /** The grant that created the owner on the server, then those of nested calls. */
  readonly grants: [Grant, ...Grant[]]
  /** When the worker recorded a nested entry or a later deadline than before, and that deadline. */
  readonly renewals: { readonly at: number; readonly until: number }[]
  /** When renewals failed. */
  readonly failedRenewals: number[]
  /** Only the watchdog decides how long it lasts. */
  watched: boolean
}

/** One lease. */
export interface Hold {
  readonly call: string
  readonly process: string
  readonly lock: string
  readonly owner: string
  /** How the server shows it: one field of a hash, or a few permits. */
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
  /** The write was one that a fence looked at. */
  fenced: boolean
  /** The fence has refused it. */
  stale: boolean
}

export interface FaultSpan extends Span {
  readonly id: number
  readonly fault: string
  readonly on: string | null
  readonly healed: boolean
}

/** A look at the server. */
export interface Look extends Span {
  readonly lock: string
  readonly holders: readonly Holder[]
  readonly queue: readonly string[]
}

/** A theft: until `to` the key with these fields was removed. */
export interface Theft extends Span {
  readonly lock: string
  readonly fields: readonly string[]
  readonly votes: Votes | undefined
}

/** A loss that can hit any key of one server. */
export interface ServerLoss extends Span {
  readonly slots: Slots | undefined
}

/** What a server took in this span is lost. */
export interface Rollback extends ServerLoss {
  /** Before this time the old primary is the only one, and still has everything. */
  readonly takeoverAt: number
  readonly why: Why
}

/** The end of a process. */
export interface Ending {
  readonly at: number
  readonly killed: boolean
  readonly how: string
}

/** An answer to WAIT. */
export interface Answer {
  readonly at: number
  readonly asked: number
  /** Undefined: it was an error. */
  readonly acks: number | undefined
}

/** How many replicas a primary said to have. */
export interface Count {
  readonly at: number
  readonly way: number
  readonly inStep: number
}

type Told<I extends GatheringEvent['is']> = Extract<GatheringEvent, { readonly is: I }>

type Remains = Extract<Entry, { readonly is: 'remains' }>

/** A poll that takes longer shows that the server, or the coordinator, was not running. */
const SLOW_LOOK_MS = 20

/** See the file's head. */
export class Story {
  readonly terms: Terms
  readonly entries: readonly Entry[]
  readonly attempts = new Map<string, Attempt>()
  readonly holds: Hold[] = []
  readonly faults: FaultSpan[] = []
  readonly looks: Look[] = []
  /** The time that polls took beyond the usual. */
  readonly slowLooks: Span[] = []
  readonly thefts: Theft[] = []
  readonly #wipes: ServerLoss[] = []
  readonly rollbacks: Rollback[] = []
  /** What was released in these spans may be held again: nobody else loses anything. */
  readonly returns: Rollback[] = []
  /** By the owner, or id of a permit, whose grant it was about. */
  readonly answers = new Map<string, Answer[]>()
  /** By the worker that was told, whichever of its processes it was. */
  readonly counts = new Map<string, Count[]>()
  readonly latches: (LatchEvent & { readonly t: number })[] = []
  readonly semaphores: (SemaphoreEvent & { readonly t: number })[] = []
  readonly handOvers: (HandOverEvent & { readonly t: number; readonly process: string })[] = []
  /** Of each semaphore that all workers use. */
  readonly uses = new Map<string, (Told<'used'> & { readonly t: number })[]>()
  readonly unsettled: Told<'unsettled'>[] = []
  /** When each latch of all workers was counted down. */
  readonly counted = new Map<string, number[]>()
  readonly opened: Told<'opened'>[] = []
  readonly endings = new Map<string, Ending>()
  /** What counted as left over by the workers that ended by themselves. */
  readonly ended = new Map<string, number>()
  /** The client that each process has begun with. */
  readonly beginnings = new Map<string, string>()
  drain: { readonly at: number; readonly who: readonly string[] } | undefined
  remains: Remains | undefined
  /** A lease of which the worker told that it is held after it had told that it is lost. */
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

  /** When the process could not run. */
  stalls(process: string): readonly Span[] {
    return this.#stalls.get(process) ?? []
  }

  /** When replies may not have reached a process: faults, and the time in which it, or we, could not run. */
  troubles(process: string): readonly Span[] {
    const known = this.#troubles.get(process)
    if (known !== undefined) return known
    const stalls = [...this.stalls(process), ...this.stalls('world')].filter(isLong)
    const found = [...this.faultsOn(process), ...stalls]
    this.#troubles.set(process, found)
    return found
  }

  /** The faults that may touch a process, as spans. */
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

  /** The outermost call that a call is made in. */
  root(attempt: Attempt): Attempt {
    const around = attempt.parent === undefined ? undefined : this.attempts.get(attempt.parent)
    return around === undefined ? attempt : this.root(around)
  }

  /** The holds of a lock. */
  of(lock: string): readonly Hold[] {
    return this.#holdsOf.get(lock) ?? []
  }

  /** What the lock of this name is. */
  thing(lock: string): Thing | undefined {
    return this.terms.locks.find(({ name }) => name === lock)
  }

  /** The names of the locks that have keys of their own: of a multi-lock its members are judged. */
  get singles(): readonly string[] {
    return this.terms.locks.filter(({ members }) => members === undefined).map(({ name }) => name)
  }

  /** The end of the history. */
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

  /** Whether a call is made inside of a lease of this owner. */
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
        // The same deadline is told again and again, not to the microsecond.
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
      // The call itself was read before.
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

/** From the grant to the first of: release invoked, loss told, local deadline. */
export function belief(hold: Hold): Span {
  const { grantedAt, tenure, lost, releaseAt } = hold
  return { from: grantedAt, to: Math.min(tenure.until, lost?.at ?? Infinity, releaseAt ?? Infinity) }
}
