import type { Timer } from '../../../util/clock.ts'
import { attempt, leaseMsOf } from '../../acquire/attempt.ts'
import { LockCall } from '../../waiting/lock-call.ts'
import { HeldLease } from '../../hold/lease.ts'
import { initialTtlMs, type QuorumLockConfig, type QuorumMember, type UnansweredAttempt } from './quorum.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'
import { RetryDelays } from '../../commands/retry.ts'

/**
 * How often a nested quorum lease checks whether its outer lease has reacquired the lock on a server where it
 * was lost. The check sends no command, so it can be frequent.
 */
const OUTER_LEASE_POLL_MS = 1_000

/**
 * The part of a quorum lease that is needed to reacquire the lock on one server. Implemented by
 * `HeldQuorumLease`.
 */
export interface RecoverableQuorumLease {
  readonly owner: string
  readonly live: boolean
  readonly majorityRemainingMs: number | undefined
  voteOn(member: QuorumMember): HeldLease | null | undefined
  confirmMajority(): Promise<boolean>
  addVote(vote: HeldLease, index: number): void
  releaseUncountedVote(vote: HeldLease): void
  undoUnanswered(member: QuorumMember, attempt: UnansweredAttempt): void
}

/** Identifies a quorum lease, and the server on which it must reacquire the lock. */
export interface VoteRecoveryConfig {
  readonly lease: RecoverableQuorumLease
  readonly lock: QuorumLockConfig
  readonly member: QuorumMember
  readonly index: number
  /** The outer lease of the same lock, if the lease is nested. */
  readonly outer: RecoverableQuorumLease | undefined
  /** Whether the lease has re-entered a lock, whose holder has the same owner ID. */
  readonly isNested: boolean
  /** The quorum lease's own renewed TTL, if it has one. */
  readonly renewedTtlMs: number | undefined
  /** The lease that was lost on this server. Undefined if the server never granted the lock. */
  readonly lostVote: HeldLease | undefined
  /** An earlier acquire attempt that this server did not answer but may have granted. */
  readonly unanswered: UnansweredAttempt | undefined
}

/**
 * Reacquires a quorum lock on one server where the lease does not hold it (a missing vote). It retries with
 * backoff, at least once per renewal period, for as long as the other votes form a majority. Without
 * recovery, a long lease would lose its majority after a few server failures, however far apart they were.
 *
 *     missing ──free──▶ acquired ──existing majority confirmed──▶ counted
 *        └─────────────────┴──the lease ends──▶ released
 *
 * A recovered vote counts only after the lease has confirmed that its other votes are still a majority. A
 * server that lost its data may have forgotten another owner's vote, so it must not help to form a new
 * majority for the longest lease time. The confirmation proves that this lease had the majority all along, so
 * no other owner had one. Without it, a lock that was force-released, or freed on several servers at once,
 * could be reacquired server by server although other owners had held it in between.
 */
export class VoteRecovery {
  readonly #runtime: LockRuntime
  readonly #config: VoteRecoveryConfig
  /**
   * The owner ID under which the lock is reacquired. Unless the lease is nested, it starts as the ID that was last used
   * on this server.
   */
  #owner: string
  /** An earlier acquire command that got no reply. It may have taken the lock, or may still be in flight. */
  #unansweredAttempt: UnansweredAttempt | undefined
  /**
   * Allows `close()` on this server's `Holdfast` to continue. `close()` is kept waiting while an acquire
   * attempt may still need to be undone.
   */
  #allowClose: (() => void) | undefined
  #recoveredLease: HeldLease | undefined
  #timer: Timer | undefined
  /**
   * The delays between retries. They start short, because the lock on this server is usually taken only by
   * another caller's failed attempt, which is undone within milliseconds.
   */
  readonly #backoff = new RetryDelays()

  constructor(runtime: LockRuntime, config: VoteRecoveryConfig) {
    const { lostVote, lease, unanswered, isNested } = config
    this.#runtime = runtime
    this.#config = config
    // Under a shared ID, the release of another lease would free this lease's vote, which would still count.
    this.#owner = unanswered?.owner ?? (isNested ? runtime.newOwner() : (lostVote?.hold.owner ?? lease.owner))
    this.#setUnansweredAttempt(unanswered)
    this.#scheduleRetry(lostVote === undefined ? this.#backoff.next(this.#maxRetryDelayMs) : 0)
  }

  /**
   * Stops retrying, and releases the lock on this server if it was reacquired. Called when the quorum lease
   * ends.
   */
  end(): void {
    this.#timer?.cancel()
    if (this.#recoveredLease !== undefined) this.#config.lease.releaseUncountedVote(this.#recoveredLease)
    this.#undoUnansweredAttempt()
  }

  get #maxRetryDelayMs(): number {
    const { lock, outer, renewedTtlMs } = this.#config
    const renewalPeriodMs = initialTtlMs(lock, renewedTtlMs) / 3
    return outer?.live === true ? Math.min(OUTER_LEASE_POLL_MS, renewalPeriodMs / 10) : renewalPeriodMs
  }

  #scheduleRetry(delayMs: number): void {
    const retry = (): void => {
      void this.#retry()
    }
    this.#timer = this.#runtime.clock.setTimer(retry, delayMs, false)
  }

  async #retry(): Promise<void> {
    const { lease, index } = this.#config
    if (lease.live && this.#recoveredLease?.live !== true)
      this.#recoveredLease = await this.#obtainMemberLease()
    const vote = this.#recoveredLease
    // The reacquired lease is not part of the quorum lease yet, so losing it needs no warning.
    vote?.muteLossWarning()
    const isMajorityConfirmed =
      vote !== undefined && lease.live && (await lease.confirmMajority()) && vote.live
    if (!lease.live) this.end()
    else if (isMajorityConfirmed) lease.addVote(vote, index)
    else this.#scheduleRetry(this.#backoff.next(this.#maxRetryDelayMs))
  }

  /**
   * Acquires the lock on this server if it is free. A nested quorum lease instead shares the lease that its
   * outer lease has on the server.
   */
  #obtainMemberLease(): Promise<HeldLease | undefined> | HeldLease | undefined {
    const { member, outer } = this.#config
    const outerMemberLease = outer?.live === true ? outer.voteOn(member) : undefined
    // `null` means that the outer lease has also lost the lock on this server. In that case, return no lease,
    // and check again later whether the outer lease has reacquired it.
    return outerMemberLease === undefined
      ? this.#tryAcquireOnMember(member)
      : outerMemberLease?.uncountedSibling()
  }

  async #tryAcquireOnMember({ runtime, target }: QuorumMember): Promise<HeldLease | undefined> {
    const leaseMs = this.#config.lease.majorityRemainingMs
    // Do not acquire while background releases are pending on this server. Such a release may use the same
    // owner ID. It would then free the new lock, and make the server refuse that ID for a while.
    if (runtime.closing || runtime.compensations.size > 0 || leaseMs === 0) return undefined
    const config = { clock: runtime.clock, owner: this.#owner, parent: 'background' } as const
    const { renewedTtlMs } = this.#config
    const call = new LockCall(target, { ...SINGLE_ATTEMPT_OPTIONS, leaseMs, renewedTtlMs }, config)
    if (this.#unansweredAttempt !== undefined) call.markUnsure()
    runtime.begin(call)
    this.#delayClose()
    try {
      const result = await attempt(runtime, call)
      return result instanceof HeldLease ? result : undefined
    } catch {
      // The server is unreachable or refused the command. The next retry tries again.
      return undefined
    } finally {
      // Keep the call's owner ID for the next retry. The call may have switched to a new ID, because the
      // server refuses an ID that was recently released.
      this.#owner = call.owner
      this.#setUnansweredAttempt(call.outcomeUnknown ? this.#toUnansweredAttempt(call) : undefined)
      runtime.finish(call)
    }
  }

  /**
   * Records or clears the acquire command that got no reply. That command may have taken the lock, so
   * `close()` on this server's `Holdfast` is kept waiting until the lock can be released.
   */
  #setUnansweredAttempt(unanswered: UnansweredAttempt | undefined): void {
    this.#unansweredAttempt = unanswered
    if (unanswered !== undefined) this.#delayClose()
    else {
      this.#allowClose?.()
      this.#allowClose = undefined
    }
  }

  #delayClose(): void {
    this.#allowClose ??= this.#config.member.runtime.delayClose(() => {
      this.#undoUnansweredAttempt()
    })
  }

  #undoUnansweredAttempt(): void {
    const { lease, member } = this.#config
    const unanswered = this.#unansweredAttempt
    if (unanswered !== undefined) lease.undoUnanswered(member, unanswered)
    this.#setUnansweredAttempt(undefined)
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
  minHoldMs: 0,
  signal: undefined,
  within: undefined,
  maxHoldMs: Infinity,
  pollMs: undefined,
} as const
