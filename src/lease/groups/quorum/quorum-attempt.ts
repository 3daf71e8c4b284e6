import { EngineError } from '../../../engine/engine.js'
import { ClosedError, UnavailableError } from '../../../errors.js'
import type { Timer } from '../../../util/clock.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import { acquire, type Acquisition } from '../../acquire/acquire.js'
import { Busy, type LockCall } from '../../waiting/lock-call.js'
import { isTransient, asRefusal } from '../../commands/failures.js'
import { giveBack } from '../group-call.js'
import type { HeldLease } from '../../hold/lease.js'
import { insideOf } from '../../acquire/nesting.js'
import { partOf } from '../group-lease.js'
import {
  memberTimeout,
  troubleOf,
  type QuorumLock,
  type QuorumMember,
  type Unheard,
  type Vote,
} from './quorum.js'
import { HeldQuorumLease } from './quorum-lease.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'

/** How long a member that did not answer is skipped, provided that the others can form a quorum. */
const SUSPECT_MS = 1_000
const suspectUntilMs = new WeakMap<LockRuntime, number>()

/** The holders that blocked a call's earlier attempts, by member index. */
const metBefore = new WeakMap<LockCall, Map<number, string | undefined>>()

interface Met {
  readonly index: number
  readonly holder: string | undefined
}

/** The call that makes the attempt. */
export interface QuorumAttemptTerms {
  readonly call: LockCall
  /** The outer lease of the same lock, if the call is nested. */
  readonly outer: HeldQuorumLease | undefined
}

/** The result of an attempt. */
type Result = HeldQuorumLease | Busy | 'again'

/**
 * One attempt on all members at once, with the same new owner on each. It is decided as soon as a majority
 * has granted or no longer can. Later grants join the lease or are released.
 */
export class QuorumAttempt {
  readonly #runtime: LockRuntime
  readonly #lock: QuorumLock
  readonly #call: LockCall
  /** The outer lease of the same lock, if the call is nested. */
  readonly #outer: HeldQuorumLease | undefined
  readonly #owner: string
  readonly #votes: Vote[] = []
  /**
   * Unanswered attempts, by member index. They are not undone while a majority holds: if the members are
   * really one server, undoing one would release every vote.
   */
  readonly #unheard = new Map<number, Unheard>()
  /** For each member whose vote is still in flight, the function that lets its `Holdfast` finish closing. */
  readonly #awaited = new Map<number, () => void>()
  readonly #ended = new AbortController()
  #timer: Timer | undefined
  #result: HeldQuorumLease | 'refused' | undefined

  constructor(runtime: LockRuntime, lock: QuorumLock, { call, outer }: QuorumAttemptTerms) {
    this.#runtime = runtime
    this.#lock = lock
    this.#call = call
    this.#outer = outer?.live === true ? outer : undefined
    this.#owner = runtime.newOwner()
  }

  readonly #abort = (reason: unknown): void => {
    this.#ended.abort(reason)
  }

  /**
   * Asks all members.
   * @throws EngineError with the QuorumError as its cause, or the QuorumError itself if a retry is pointless
   */
  run(): Promise<Result> {
    const { clock } = this.#runtime
    const timeoutMs = memberTimeout(this.#lock, this.#call.options.leaseMs)
    const waitMs = this.#call.attemptDeadline(timeoutMs) - clock.now()
    this.#timer = clock.setTimer(
      () => {
        this.#ended.abort(noAnswer(this.#lock.title))
      },
      Math.max(0, waitMs),
      true,
    )
    this.#call.listen(this.#abort)
    return new Promise((resolve, reject) => {
      this.#lock.members.forEach((member, index) => {
        void this.#ask(member, index).then((vote) => {
          this.#count(vote, resolve, reject)
        })
      })
    })
  }

  async #ask(member: QuorumMember, index: number): Promise<Vote> {
    const { runtime, target } = member
    const failed = (error: unknown): Vote => ({ result: { member: index, outcome: 'error', error } })
    const around = this.#outer?.voteOn(member)
    // Leave a missing vote for the outer lease to recover. That lease has a majority without it.
    if (around === null || this.#canDoWithout(member)) return failed(noAnswer(target.title))
    try {
      const request: Acquisition = {
        target,
        options: this.#optionsFor(member, around),
        reentrant: true,
        part: {
          parent: this.#call,
          owner: this.#owner,
          leave: (undo: () => void) => {
            // A closing member must undo now, while it still has a connection.
            if (runtime.closing && !this.#awaited.has(index)) undo()
            else this.#unheard.set(index, { owner: this.#owner, undo })
          },
        },
        nesting: this.#lock.nesting,
        parentChecksNesting: true,
        from: runtime.scope.current,
      }
      const result = await acquire<HeldLease | Busy>(runtime, request, (given) => given)
      suspectUntilMs.delete(runtime)
      if (!(result instanceof Busy)) return { result: { member: index, outcome: 'granted' }, lease: result }
      const { holder, ttlMs = -1 } = result.seen ?? { holder: undefined }
      return { result: { member: index, outcome: 'busy', holder }, ttlMs }
    } catch (error) {
      const { signal } = this.#ended
      if (signal.aborted && !this.#call.fired)
        suspectUntilMs.set(runtime, this.#runtime.clock.now() + SUSPECT_MS)
      return failed(error)
    }
  }

  /** Whether to skip a member: it recently failed to answer, and the others can form a quorum. */
  #canDoWithout({ runtime }: QuorumMember): boolean {
    const nowMs = this.#runtime.clock.now()
    const suspect = (of: LockRuntime): boolean => (suspectUntilMs.get(of) ?? 0) > nowMs
    if (!suspect(runtime)) return false
    return this.#lock.members.filter((other) => !suspect(other.runtime)).length >= this.#lock.quorum
  }

  #optionsFor(member: QuorumMember, around: HeldLease | undefined): ResolvedAcquireOptions {
    const { options } = this.#call
    return {
      ...options,
      waitTimeMs: 0,
      within: this.#within(member, around),
      signal: this.#ended.signal,
      minHoldMs: 0,
      maxHoldMs: Infinity,
    }
  }

  /**
   * The lease to re-enter when the scope does not supply one: it was passed as `within`, or joined the outer
   * lease after the callback started.
   */
  #within({ runtime, target }: QuorumMember, around: HeldLease | undefined): HeldLease | undefined {
    const { within } = this.#call.options
    if (within !== undefined) return partOf(within, runtime, target)
    const found = insideOf(runtime, { target, nesting: this.#lock.nesting })
    return found === undefined ? around : undefined
  }

  #count(vote: Vote, resolve: (result: Result) => void, reject: (error: unknown) => void): void {
    const { members, quorum, title } = this.#lock
    this.#votes.push(vote)
    // Discard votes that were lost since their grant, or the caller could get a lease that is already over.
    for (const [i, { lease, result }] of this.#votes.entries())
      if (this.#result === undefined && lease?.live === false) {
        void lease.release()
        this.#votes[i] = { result: { member: result.member, outcome: 'error', error: noAnswer(title) } }
      }
    const all = this.#votes.length === members.length
    if (all) this.#timer?.cancel()
    if (this.#result !== undefined) {
      this.#late(vote)
      return
    }
    const granted = this.#votes.filter(({ result }) => result.outcome === 'granted').length
    const busy = this.#votes.filter(({ result }) => result.outcome === 'busy').length
    if (granted >= quorum) resolve(this.#grant())
    else if (all || busy > members.length - quorum) this.#refuse().then(resolve, reject)
  }

  #late({ lease, result }: Vote): void {
    const held = this.#result instanceof HeldQuorumLease ? this.#result : undefined
    const unheard = this.#unheard.get(result.member)
    this.#unheard.delete(result.member)
    if (held === undefined) {
      unheard?.undo()
      void lease?.release()
    } else if (lease === undefined) held.miss(result.member, unheard)
    else held.admit(lease, result.member)
    this.#awaited.get(result.member)?.()
  }

  #grant(): HeldQuorumLease {
    const { leaseMs, maxHoldMs } = this.#call.options
    this.#decided()
    const owner = this.#leases()[0]?.owner ?? this.#owner
    const terms = { lock: this.#lock, owner, leaseMs, maxHoldMs, outer: this.#outer }
    const votes = new Map<number, HeldLease>()
    for (const { lease, result } of this.#votes) if (lease !== undefined) votes.set(result.member, lease)
    const held = new HeldQuorumLease(this.#runtime, terms, votes)
    for (const { lease, result } of this.#votes)
      if (lease === undefined) held.miss(result.member, this.#unheard.get(result.member))
    this.#result = held
    this.#awaitRest()
    return held
  }

  /**
   * Keeps a member that starts closing from undoing its pending vote under running work before its drain
   * ends.
   */
  #awaitRest(): void {
    for (const [index, { runtime }] of this.#lock.members.entries())
      if (!runtime.closing && !this.#votes.some(({ result }) => result.member === index))
        this.#awaited.set(
          index,
          runtime.owe(() => this.#awaited.delete(index)),
        )
  }

  async #refuse(): Promise<Result> {
    this.#result = 'refused'
    const result = this.#judge()
    this.#decided()
    for (const unheard of this.#unheard.values()) unheard.undo()
    this.#unheard.clear()
    await giveBack(this.#runtime, this.#leases())
    if (this.#call.fired) throw this.#call.reason
    if (result instanceof Error) throw result
    return result
  }

  #decided(): void {
    this.#call.ignore(this.#abort)
    // Members that have not answered yet must not keep the process alive.
    this.#timer?.keepAlive(false)
  }

  #leases(): readonly HeldLease[] {
    return this.#votes.flatMap(({ lease }) => lease ?? [])
  }

  /** Decides whether the attempt failed because of other holders or because of unavailable members. */
  #judge(): Busy | 'again' | Error {
    const { members, quorum, title } = this.#lock
    const errors = this.#votes.flatMap(({ result }) => (result.outcome === 'error' ? [result.error] : []))
    if (this.#leases().length + errors.length < quorum) return this.#busy()
    const results = this.#votes.map(({ result }) => result).sort((a, b) => a.member - b.member)
    const trouble = troubleOf({ title, quorum, size: members.length }, results)
    const lasting = errors.filter((error) => !isTransient(error))
    if (lasting.length > members.length - quorum)
      return lasting.some((error) => error instanceof ClosedError) && this.#runtime.closing
        ? new ClosedError(title)
        : asRefusal(trouble)
    return new EngineError(trouble.message, { kind: 'unavailable', outcome: 'unknown', cause: trouble })
  }

  /**
   * Returns `Busy` to wait for a lasting holder, or `again` after a split vote, since competing attempts
   * release their votes just as ours does.
   */
  #busy(): Busy | 'again' {
    const votes = this.#votes.flatMap(({ result, ttlMs = -1 }) =>
      result.outcome === 'busy' ? [{ index: result.member, holder: result.holder, ttlMs }] : [],
    )
    const ttls = votes.map(({ ttlMs }) => (ttlMs < 0 ? Infinity : ttlMs)).sort((a, b) => a - b)
    const missing = this.#lock.quorum - this.#leases().length
    const ttlMs = ttls[Math.min(missing, ttls.length) - 1] ?? Infinity
    const [holder] = votes.map((vote) => vote.holder)
    const seen = holder === undefined ? undefined : { holder, ttlMs: ttlMs === Infinity ? -1 : ttlMs }
    this.#call.saw(seen)
    const lasting = this.#lasting(votes)
    return (lasting && seen !== undefined) || this.#call.options.waitTimeMs === 0 ? new Busy(seen) : 'again'
  }

  /**
   * Whether the busy votes show a lasting holder: a single owner, or the same owners as in earlier attempts.
   * Redisson uses a different owner on each server, whereas our attempts use a new owner each time.
   */
  #lasting(votes: readonly Met[]): boolean {
    const met = metBefore.get(this.#call) ?? new Map<number, string | undefined>()
    const again = votes.every(({ index, holder }) => met.has(index) && met.get(index) === holder)
    for (const { index, holder } of votes) met.set(index, holder)
    metBefore.set(this.#call, met)
    return again || new Set(votes.map(({ holder }) => holder)).size === 1
  }
}

function noAnswer(title: string): UnavailableError {
  return new UnavailableError(`Lock '${title}': no answer in time`, title, { outcome: 'unknown' })
}
