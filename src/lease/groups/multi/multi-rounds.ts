import { EngineError } from '../../../engine/engine.js'
import { ReplicationError, UnavailableError } from '../../../errors.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import { Busy, BUSY_RESERVED, type LockCall } from '../../waiting/lock-call.js'
import { beginWait } from '../../commands/call-events.js'
import { sleep } from '../../commands/sleep.js'
import { isTransient, toUnavailableError, isRetryable, type ServerFailure } from '../../commands/failures.js'
import { muteMemberLoss, releasePartialGrants } from '../group-call.js'
import { LeaseExtender } from './lease-extender.js'
import type { GroupMember, MemberLease } from '../member.js'
import { mapLimited } from '../concurrency-limiter.js'
import { attemptBatch, canAcquireInBatch } from './batch-acquire.js'
import { MultiLockQueue, type MemberFailure } from './multi-lock-queue.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { Outage } from '../../waiting/outage.js'
import { backoffMs } from '../../../util/timeouts.js'

/** The leases of all members. */
export type MemberLeases = ReadonlyMap<GroupMember, MemberLease>

/**
 * A duration that starts at `initialMs` and doubles with each retry up to `maxMs`, reduced by random jitter.
 */
interface BackoffRange {
  readonly initialMs: number
  readonly maxMs: number
}

/**
 * How long a multi-lock waits for the first of its locks before it starts over. The wait can be long, because
 * no lock is held yet.
 */
const FIRST_MEMBER_WAIT: BackoffRange = { initialMs: 250, maxMs: 5_000 }
/**
 * How long a multi-lock waits for each further lock. The wait is short, because other locks are already held.
 */
const LATER_MEMBER_WAIT: BackoffRange = { initialMs: 25, maxMs: 2_000 }
/** The pause after a failed attempt to acquire all locks, before the next attempt. */
const ROUND_PAUSE: BackoffRange = { initialMs: 5, maxMs: 100 }

/**
 * Why an attempt to acquire all locks of a multi-lock failed: the lock that was not acquired, and its holder
 * or the server error.
 */
interface RoundFailure {
  readonly member: GroupMember | undefined
  readonly busy?: Busy
  /** Set if the server could not be reached or did not answer in time. */
  readonly error?: ServerFailure
}

/**
 * Acquires all locks of a multi-lock, or none. Each attempt to acquire all of them is called a round. A round
 * first requests all locks with one command, if possible. If that fails, it acquires them one by one. It
 * starts with the lock that was busy, and waits long for that lock but only briefly for the rest. A failed
 * round releases the locks that it acquired, so two callers cannot deadlock.
 */
export class MultiLockRounds {
  readonly #runtime: LockRuntime
  readonly #members: readonly GroupMember[]
  readonly #call: LockCall
  readonly #outage: Outage<MemberFailure>
  #roundIndex = 0
  #lastRequestAtMs = 0
  #lastRefusal: Busy | undefined

  constructor(runtime: LockRuntime, members: readonly GroupMember[], call: LockCall) {
    this.#runtime = runtime
    this.#members = members
    this.#call = call
    this.#outage = new Outage(runtime)
  }

  /** Repeats the attempt to acquire all locks until it succeeds, or until the call times out or gives up. */
  async run(): Promise<MemberLeases | Busy> {
    const call = this.#call
    for (let blockedMember: GroupMember | undefined; ; this.#roundIndex += 1) {
      const turn = this.#skipsQueue
        ? undefined
        : MultiLockQueue.of(this.#runtime).takeTurn(call, this.#members, this.#outage)
      // Await only if necessary: an extra `await` would let later callers in the same tick overtake this one.
      const endTurn = turn instanceof Promise ? await turn : turn
      if (endTurn === undefined && !this.#skipsQueue) return this.#endWait()
      const result = await this.#runRound(blockedMember).finally(endTurn)
      if (result instanceof Map) return result
      if (this.#shouldGiveUp) return this.#endWait()
      beginWait(this.#runtime, call, call.lastBlocker)
      await this.#pause()
      if (call.overdue) return this.#endWait()
      blockedMember = result.member
    }
  }

  /**
   * Pauses before the next attempt to acquire all locks.
   * @throws the abort reason, if the call is interrupted
   */
  async #pause(): Promise<void> {
    const call = this.#call
    const { clock } = this.#runtime
    await sleep(call, { clock, ms: Math.min(this.#backoffForRound(ROUND_PAUSE), call.remainingMs) })
    if (call.fired) throw call.reason
  }

  /**
   * Whether the call bypasses the local queue of multi-lock callers. It does so if it tries only once, needs
   * only one lock, or runs inside a lease that the queued callers may be waiting for.
   */
  get #skipsQueue(): boolean {
    const { options, nested } = this.#call
    return this.#members.length === 1 || options.waitTimeMs === 0 || nested || this.#runtime.scope.inside
  }

  /**
   * Records the store's reply or error. If the call gives up, the last recorded outcome decides whether it
   * reports a busy lock or a server error. The callers queued after this one also inherit the outcome.
   */
  #recordOutcome({ error, member, busy }: Partial<RoundFailure>): void {
    if (error === undefined) {
      this.#outage.recordReply()
      this.#lastRefusal = busy ?? new Busy(undefined)
      this.#call.lastBlocker = busy?.blocker
    } else if (!this.#outage.wasCutShort(this.#call, this.#lastRequestAtMs))
      this.#outage.recordFailure(
        this.#toMemberFailure(error, member),
        this.#outage.hasOutcome ? this.#lastRequestAtMs : this.#call.startedMs,
      )
  }

  #toMemberFailure(error: ServerFailure, member: GroupMember | undefined): MemberFailure {
    const previousError = this.#outage.error?.error
    // Prefer an earlier ReplicationError. This attempt probably had the same problem, but timed out before
    // the server could report it.
    const keepsPreviousError = previousError instanceof ReplicationError && error instanceof UnavailableError
    return {
      error: keepsPreviousError ? previousError : error,
      // If one command acquires all members, they are on the same server, so the failure affects them all.
      members: member === undefined || this.#canUseBatch ? this.#members : [member],
    }
  }

  /**
   * Whether to stop retrying: the call makes only one attempt, `waitTime` has elapsed, or an outage has
   * lasted longer than `unavailableAfter`.
   */
  get #shouldGiveUp(): boolean {
    return this.#call.options.waitTimeMs === 0 || this.#call.overdue || this.#outage.shouldGiveUp(this.#call)
  }

  /**
   * Returns the result of a call that has stopped waiting: `Busy`, with the last known holder.
   * @throws the server error instead, if the last attempt failed with one
   */
  #endWait(): Busy {
    const failure = this.#outage.error
    if (failure !== undefined) throw failure.error
    // A call that was never refused has spent its time behind earlier calls of this process.
    return this.#lastRefusal ?? BUSY_RESERVED
  }

  /** Makes one attempt to acquire all locks. Returns their leases, or the reason why the attempt failed. */
  async #runRound(
    blockedMember: GroupMember | undefined,
  ): Promise<Map<GroupMember, MemberLease> | RoundFailure> {
    const batchResult = this.#canUseBatch ? await this.#attemptBatch() : undefined
    if (batchResult !== undefined) this.#recordOutcome(batchResult instanceof Map ? {} : batchResult)
    if (batchResult instanceof Map) return batchResult
    if (batchResult !== undefined && (this.#call.options.waitTimeMs === 0 || this.#call.overdue))
      return batchResult
    if (batchResult?.busy?.blocker !== undefined)
      beginWait(this.#runtime, this.#call, batchResult.busy.blocker)
    // Choose which lock to wait for first: the one that was busy in the previous attempt, or the one that the
    // batch command just found busy. Prefer whichever comes later in the acquire order. Otherwise multi-lock
    // callers would repeatedly acquire and release the earlier lock, and starve its other waiters.
    const firstMember = this.#members
      .filter((member) => member === blockedMember || member === batchResult?.member)
      .at(-1)
    const result = await this.#attemptSequentially(firstMember)
    this.#recordOutcome(result instanceof Map ? {} : result)
    return result
  }

  get #canUseBatch(): boolean {
    return this.#call.options.within === undefined && canAcquireInBatch(this.#members)
  }

  /**
   * Tries to acquire all locks with one command. Returns undefined if the server turns out not to support
   * such a command.
   */
  async #attemptBatch(): Promise<Map<GroupMember, MemberLease> | RoundFailure | undefined> {
    const call = this.#call
    const [first] = this.#members
    if (first === undefined) return undefined
    this.#lastRequestAtMs = this.#runtime.clock.now()
    try {
      const result = await attemptBatch(first.runtime, call, this.#members)
      if ('leases' in result) return new Map(result.leases)
      return { member: this.#members[result.index], busy: result.busy }
    } catch (error) {
      if (call.fired || !(error instanceof EngineError)) throw error
      // This error may have revealed that the server is a proxy for a cluster, which cannot acquire several
      // locks with one command. In that case `#canUseBatch` is now false.
      if (!this.#canUseBatch) return undefined
      if (!isRetryable(error)) throw error
      return { member: undefined, error: toUnavailableError(error, call.displayName) }
    }
  }

  async #attemptSequentially(
    blockedMember: GroupMember | undefined,
  ): Promise<Map<GroupMember, MemberLease> | RoundFailure> {
    const { clock } = this.#runtime
    const { options } = this.#call
    const acquiredLeases = new Map<GroupMember, MemberLease>()
    const extender =
      options.leaseMs === undefined ? undefined : new LeaseExtender(clock, options.leaseMs, acquiredLeases)
    const controller = new AbortController()
    const abort = (reason: unknown): void => {
      controller.abort(reason)
    }
    this.#call.listen(abort)
    try {
      const failure = await this.#acquireMembers(acquiredLeases, blockedMember, controller.signal)
      if (failure === undefined) return acquiredLeases
      await releasePartialGrants(this.#runtime, acquiredLeases.values())
      return failure
    } catch (error) {
      // Release the locks acquired so far in the background, so that the caller gets the error at once.
      void releasePartialGrants(this.#runtime, acquiredLeases.values())
      throw error
    } finally {
      this.#call.unlisten(abort)
      extender?.stop()
    }
  }

  /**
   * Acquires the locks one by one, and stops at the first failure. Returns that failure, or undefined on
   * success.
   */
  async #acquireMembers(
    acquiredLeases: Map<GroupMember, MemberLease>,
    blockedMember: GroupMember | undefined,
    signal: AbortSignal,
  ): Promise<RoundFailure | undefined> {
    const owner = this.#runtime.newOwner()
    const acquireOrder = blockedMember === undefined ? [] : [blockedMember]
    for (const member of this.#members) if (member !== blockedMember) acquireOrder.push(member)
    for (const member of acquireOrder) {
      const memberWaitBackoff = acquiredLeases.size === 0 ? FIRST_MEMBER_WAIT : LATER_MEMBER_WAIT
      const result = await this.#acquireMember(member, {
        owner,
        signal,
        maxWaitMs: this.#backoffForRound(memberWaitBackoff),
      })
      if ('failure' in result) return result.failure
      acquiredLeases.set(member, result.lease)
    }
    await this.#restartLeaseTimes([...acquiredLeases.values()])
    const lostMember = acquireOrder.find((member) => acquiredLeases.get(member)?.held !== true)
    return lostMember === undefined ? undefined : { member: lostMember }
  }

  async #acquireMember(
    member: GroupMember,
    {
      owner,
      signal,
      maxWaitMs,
    }: { readonly owner: string; readonly signal: AbortSignal; readonly maxWaitMs: number },
  ): Promise<{ readonly lease: MemberLease } | { readonly failure: RoundFailure }> {
    const { options, deadlineMs } = this.#call
    this.#lastRequestAtMs = this.#runtime.clock.now()
    // Try each lock once even if the call's `waitTime` has already elapsed.
    const remainingMs = options.waitTimeMs === 0 ? 0 : Math.max(1, deadlineMs - this.#lastRequestAtMs)
    // The wait for each lock is normally kept short, because the locks already acquired block other callers.
    // A multi-lock with only one member needs no such limit.
    const isSoleMember = this.#members.length === 1
    const waitTimeMs = isSoleMember
      ? remainingMs
      : Math.min(remainingMs, maxWaitMs, Math.max(1, this.#outage.remainingGraceMs(this.#call)))
    try {
      const subCall = { parent: this.#call, owner }
      const result = await member.acquire(optionsFor(member, { ...options, waitTimeMs, signal }), subCall)
      if (!this.#outage.hasOutcome) this.#outage.recordReply()
      if (result instanceof Busy) return { failure: { member, busy: result } }
      return { lease: muteMemberLoss(result) }
    } catch (error) {
      // The error may only mean that the short wait for this one lock timed out, so report it as a failure
      // that can be retried. If the whole call times out, the caller receives the last error.
      if (this.#call.fired || isSoleMember || !isTransient(error)) throw error
      return { failure: { member, error } }
    }
  }

  /** Extends every member's lease to the full `leaseTime` after the last member has been acquired. */
  async #restartLeaseTimes(acquiredLeases: readonly MemberLease[]): Promise<void> {
    const { leaseMs } = this.#call.options
    if (leaseMs === undefined || acquiredLeases.length === 1) return
    // Ignore failed extensions. A lease that could not be extended keeps its previous expiry time, and
    // `#acquireMembers` checks afterwards that every lease is still held.
    await Promise.allSettled(mapLimited(acquiredLeases, (lease) => lease.extend(leaseMs)))
  }

  #backoffForRound({ initialMs, maxMs }: BackoffRange): number {
    return backoffMs(this.#roundIndex, initialMs, maxMs) * (0.5 + Math.random() / 2)
  }
}

/** Returns the options for one member, without those that apply to the group as a whole. */
function optionsFor(member: GroupMember, options: ResolvedAcquireOptions): ResolvedAcquireOptions {
  const { within } = options
  return {
    ...options,
    within: within === undefined ? undefined : member.findOwnLease(within),
    minHoldMs: 0,
    maxHoldMs: Infinity,
  }
}
