import type { Timer } from '../../../util/clock.js'
import { attempt, leaseMsOf } from '../../acquire/attempt.js'
import { LockCall } from '../../waiting/lock-call.js'
import { HeldLease } from '../../hold/lease.js'
import { initialTtlMs, type QuorumLockConfig, type QuorumMember, type UnansweredAttempt } from './quorum.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { RetryDelays } from '../../commands/retry.js'

/**
 * How often a nested lease checks whether its outer lease has the vote. This sends no command, so it can be
 * frequent.
 */
const OUTER_LEASE_POLL_MS = 1_000

/** The part of a quorum lease that vote recovery uses. Implemented by `HeldQuorumLease`. */
export interface VoteHolder {
  readonly owner: string
  readonly live: boolean
  readonly majorityRemainingMs: number | undefined
  voteOn(member: QuorumMember): HeldLease | null | undefined
  confirmMajority(): Promise<boolean>
  addVote(vote: HeldLease, index: number): void
  releaseUncountedVote(vote: HeldLease): void
  undoUnanswered(member: QuorumMember, attempt: UnansweredAttempt): void
}

/** Describes the vote that a quorum lease is missing. */
export interface VoteRecoveryConfig {
  readonly lease: VoteHolder
  readonly lock: QuorumLockConfig
  readonly member: QuorumMember
  readonly index: number
  /** The outer lease of the same lock, if the lease is nested. */
  readonly outer: VoteHolder | undefined
  /** The lost vote; undefined if the lease never had one on this member. */
  readonly lostVote: HeldLease | undefined
  /** An unanswered attempt that may have acquired the vote. */
  readonly unanswered: UnansweredAttempt | undefined
}

/**
 * Recovers a vote that a quorum lease is missing. While the other votes form a majority, it retries at once
 * and then at growing intervals, at least once per renewal period, and acquires the vote when it is free.
 * Otherwise a long lease would survive only a fixed number of failures, however far apart.
 *
 *     missing ──free──▶ acquired ──existing majority confirmed──▶ counted
 *        └─────────────────┴──the lease ends──▶ released
 *
 * A server that has lost its data may have forgotten another owner's vote, so it must not contribute to a new
 * majority for the longest lease time. Recovery creates no new majority: a majority that is confirmed after
 * the vote was acquired has existed all along, so the vote's previous owner had none. Without that
 * confirmation, a lock that was force-released, or freed on several servers at once, could be reassembled
 * vote by vote even though other owners held it in between.
 */
export class VoteRecovery {
  readonly #runtime: LockRuntime
  readonly #config: VoteRecoveryConfig
  /** The owner ID to request the vote for, initially the one that holds the other votes. */
  #owner: string
  /** An attempt of this owner that may have been applied or may still be in flight. */
  #unanswered: UnansweredAttempt | undefined
  /** Lets the member's `Holdfast` finish closing. Set while an attempt may need to be undone. */
  #allowClose: (() => void) | undefined
  #vote: HeldLease | undefined
  #timer: Timer | undefined
  /**
   * The delays between retries. They start short, because the vote is usually blocked by another caller's
   * failed attempt, which is undone within milliseconds.
   */
  readonly #backoff = new RetryDelays()

  constructor(runtime: LockRuntime, config: VoteRecoveryConfig) {
    const { lostVote, lease, unanswered } = config
    this.#runtime = runtime
    this.#config = config
    this.#owner = unanswered?.owner ?? lostVote?.hold.owner ?? lease.owner
    this.#setUnanswered(unanswered)
    this.#scheduleRetry(lostVote === undefined ? this.#backoff.next(this.#maxIntervalMs) : 0)
  }

  /** Stops retrying and releases any vote that was acquired, because the lease has ended. */
  end(): void {
    this.#timer?.cancel()
    if (this.#vote !== undefined) this.#config.lease.releaseUncountedVote(this.#vote)
    this.#undoUnanswered()
  }

  get #maxIntervalMs(): number {
    const { lock, outer } = this.#config
    const renewalMs = initialTtlMs(lock, undefined) / 3
    return outer?.live === true ? Math.min(OUTER_LEASE_POLL_MS, renewalMs / 10) : renewalMs
  }

  #scheduleRetry(ms: number): void {
    const retry = (): void => {
      void this.#retry()
    }
    this.#timer = this.#runtime.clock.setTimer(retry, ms, false)
  }

  async #retry(): Promise<void> {
    const { lease, index } = this.#config
    if (lease.live && this.#vote?.live !== true) this.#vote = await this.#obtainVote()
    const vote = this.#vote
    // Nothing relies on this vote yet, so its loss needs no warning.
    vote?.muteLossWarning()
    const confirmed = vote !== undefined && lease.live && (await lease.confirmMajority()) && vote.live
    if (!lease.live) this.end()
    else if (confirmed) lease.addVote(vote, index)
    else this.#scheduleRetry(this.#backoff.next(this.#maxIntervalMs))
  }

  /** Acquires the vote if it is free, or shares the outer lease's vote. */
  #obtainVote(): Promise<HeldLease | undefined> | HeldLease | undefined {
    const { member, outer } = this.#config
    const outerVote = outer?.live === true ? outer.voteOn(member) : undefined
    // If the outer lease lacks the vote too, leave the recovery to the outer lease.
    return outerVote === undefined ? this.#requestVote(member) : outerVote?.uncountedSibling()
  }

  async #requestVote({ runtime, target }: QuorumMember): Promise<HeldLease | undefined> {
    const leaseMs = this.#config.lease.majorityRemainingMs
    // Do not request the vote while an undo is pending: the undo could remove the new vote, and its tombstone
    // then blocks this owner for a while.
    if (runtime.closing || runtime.compensations.size > 0 || leaseMs === 0) return undefined
    const config = { clock: runtime.clock, owner: this.#owner, parent: 'background' } as const
    const call = new LockCall(target, { ...SINGLE_ATTEMPT_OPTIONS, leaseMs }, config)
    if (this.#unanswered !== undefined) call.markUnsure()
    runtime.begin(call)
    this.#delayClose()
    try {
      const result = await attempt(runtime, call)
      return result instanceof HeldLease ? result : undefined
    } catch {
      // The server is unreachable or refused the command. The next retry tries again.
      return undefined
    } finally {
      // The attempt switches to a new owner ID if the old one has a tombstone on this member.
      this.#owner = call.owner
      this.#setUnanswered(call.outcomeUnknown ? this.#toUnansweredAttempt(call) : undefined)
      runtime.finish(call)
    }
  }

  /**
   * Records or clears the unanswered attempt, and delays the member's `close()` while there is one to undo.
   */
  #setUnanswered(unanswered: UnansweredAttempt | undefined): void {
    this.#unanswered = unanswered
    if (unanswered !== undefined) this.#delayClose()
    else {
      this.#allowClose?.()
      this.#allowClose = undefined
    }
  }

  #delayClose(): void {
    this.#allowClose ??= this.#config.member.runtime.delayClose(() => {
      this.#undoUnanswered()
    })
  }

  #undoUnanswered(): void {
    const { lease, member } = this.#config
    const unanswered = this.#unanswered
    if (unanswered !== undefined) lease.undoUnanswered(member, unanswered)
    this.#setUnanswered(undefined)
  }

  #toUnansweredAttempt(call: LockCall): UnansweredAttempt {
    const { runtime, target } = this.#config.member
    const owner = this.#owner
    return {
      owner,
      undo: () => {
        runtime.compensations.acquire(target, owner, leaseMsOf(runtime, call))
      },
    }
  }
}

const SINGLE_ATTEMPT_OPTIONS = {
  waitTimeMs: 0,
  signal: undefined,
  within: undefined,
  minHoldMs: 0,
  maxHoldMs: Infinity,
  pollMs: undefined,
} as const
