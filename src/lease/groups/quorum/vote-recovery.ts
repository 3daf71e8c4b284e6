import type { Timer } from '../../../util/clock.js'
import { attempt, leaseMsOf } from '../../acquire/attempt.js'
import { LockCall } from '../../waiting/lock-call.js'
import { HeldLease } from '../../hold/lease.js'
import { leaseTimeOf, type QuorumLock, type QuorumMember, type Unheard } from './quorum.js'
import type { HeldQuorumLease } from './quorum-lease.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { RetryPauses } from '../../commands/retry.js'

/**
 * Checking whether the outer lease has the vote costs no command, so it is done more often than asking a
 * server.
 */
const LOOK_AROUND_MS = 1_000

/** Describes the vote that a quorum lease is missing. */
export interface MissingTerms {
  readonly lease: HeldQuorumLease
  readonly lock: QuorumLock
  readonly member: QuorumMember
  readonly index: number
  /** The outer lease of the same lock, if the lease is nested. */
  readonly outer: HeldQuorumLease | undefined
  /** The lost vote; undefined if the lease never had one on this member. */
  readonly lost: HeldLease | undefined
  /** What an unanswered attempt may have left on the member. */
  readonly unheard: Unheard | undefined
}

/**
 * Recovers a vote that a quorum lease is missing. While the other votes form a majority, it retries right
 * away and then at growing intervals, at least once per renewal period, and takes the vote when it is free.
 * Otherwise a long lease would survive only a fixed number of failures, however far apart.
 *
 *     missing ──free──▶ taken ──a majority confirms itself──▶ counted
 *        └────────────────┴──the lease is over──▶ given back
 *
 * A server that has lost its data may have forgotten another owner's vote, and must stay out for the longest
 * lease time before it contributes to a new majority. Recovery creates no new majority: one that is proven
 * after the vote was taken has existed all along, so the vote's previous owner had none. Without that proof,
 * a lock that was force-released, or freed on several servers at once, could be reassembled vote by vote even
 * though others held it in between.
 */
export class MissingVote {
  readonly #runtime: LockRuntime
  readonly #terms: MissingTerms
  /** The owner that has the votes of the other servers. */
  #owner: string
  /** A copy of an acquire of this owner may be on its way. */
  #unheard: Unheard | undefined
  /** Settles the debt that keeps the member's `Holdfast` from closing. */
  #settle: (() => void) | undefined
  #taken: HeldLease | undefined
  #timer: Timer | undefined
  /**
   * The first pauses are short, because the vote is usually blocked by another caller's failed attempt, which
   * is undone within milliseconds.
   */
  readonly #pauses = new RetryPauses()

  constructor(runtime: LockRuntime, terms: MissingTerms) {
    const { lost, lease, unheard } = terms
    this.#runtime = runtime
    this.#terms = terms
    this.#owner = unheard?.owner ?? lost?.hold.owner ?? lease.owner
    this.#suppose(unheard)
    this.#lookIn(lost === undefined ? this.#pauses.next(this.#periodMs) : 0)
  }

  /** Stops retrying and releases whatever was taken, because the lease is over. */
  end(): void {
    this.#timer?.cancel()
    if (this.#taken !== undefined) this.#terms.lease.dismiss(this.#taken)
    this.#undo()
  }

  get #periodMs(): number {
    const { lock, outer } = this.#terms
    const renewalMs = leaseTimeOf(lock, undefined) / 3
    return outer?.live === true ? Math.min(LOOK_AROUND_MS, renewalMs / 10) : renewalMs
  }

  #lookIn(ms: number): void {
    const look = (): void => {
      void this.#look()
    }
    this.#timer = this.#runtime.clock.setTimer(look, ms, false)
  }

  async #look(): Promise<void> {
    const { lease, index } = this.#terms
    if (lease.live && this.#taken?.live !== true) this.#taken = await this.#take()
    const taken = this.#taken
    // Nothing relies on this vote yet, so its loss needs no warning.
    taken?.muteLossWarning()
    const counts = taken !== undefined && lease.live && (await lease.proveMajority()) && taken.live
    if (!lease.live) this.end()
    else if (counts) lease.admit(taken, index)
    else this.#lookIn(this.#pauses.next(this.#periodMs))
  }

  /** Takes the vote if it is free, or shares the outer lease's vote. */
  #take(): Promise<HeldLease | undefined> | HeldLease | undefined {
    const { member, outer } = this.#terms
    const around = outer?.live === true ? outer.voteOn(member) : undefined
    // If the outer lease lacks the vote too, leave the recovery to the outer lease.
    return around === undefined ? this.#ask(member) : around?.beside()
  }

  async #ask({ runtime, target }: QuorumMember): Promise<HeldLease | undefined> {
    const leaseMs = this.#terms.lease.restMs
    // A pending compensation for this owner would remove the vote again. Afterwards, its tombstone refuses
    // the owner for a while.
    if (runtime.closing || runtime.compensations.size > 0 || leaseMs === 0) return undefined
    const setting = { clock: runtime.clock, owner: this.#owner, parent: 'background' } as const
    const call = new LockCall(target, { ...ONCE, leaseMs }, setting)
    if (this.#unheard !== undefined) call.markUnsure()
    runtime.begin(call)
    this.#keepOpen()
    try {
      const result = await attempt(runtime, call)
      return result instanceof HeldLease ? result : undefined
    } catch {
      // The server is unreachable or refuses. The next check retries.
      return undefined
    } finally {
      // The attempt may have replaced an owner that was ended on this member.
      this.#owner = call.owner
      this.#suppose(call.unsure ? this.#leftBy(call) : undefined)
      runtime.finish(call)
    }
  }

  /**
   * Records what may be left on the member, and keeps its `Holdfast` open while there is something to undo.
   */
  #suppose(unheard: Unheard | undefined): void {
    this.#unheard = unheard
    if (unheard !== undefined) this.#keepOpen()
    else {
      this.#settle?.()
      this.#settle = undefined
    }
  }

  #keepOpen(): void {
    this.#settle ??= this.#terms.member.runtime.owe(() => {
      this.#undo()
    })
  }

  #undo(): void {
    const { lease, member } = this.#terms
    const unheard = this.#unheard
    if (unheard !== undefined) lease.undo(member, unheard)
    this.#suppose(undefined)
  }

  #leftBy(call: LockCall): Unheard {
    const { runtime, target } = this.#terms.member
    const owner = this.#owner
    return {
      owner,
      undo: () => {
        runtime.compensations.acquire(target, owner, leaseMsOf(runtime, call))
      },
    }
  }
}

const ONCE = {
  waitTimeMs: 0,
  signal: undefined,
  within: undefined,
  minHoldMs: 0,
  maxHoldMs: Infinity,
  pollMs: undefined,
} as const
