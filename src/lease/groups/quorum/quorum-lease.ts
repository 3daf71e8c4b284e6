import type { ReleaseOutcome } from '../../../diagnostics.ts'
import type { MemberResult } from '../../../errors.ts'
import { GroupLease } from '../group-lease.ts'
import type { HeldLease, QuorumHold } from '../../hold/lease.ts'
import { correctSameServerOutcomes, type MemberRelease, type ReleasedOwner } from '../same-server.ts'
import {
  createQuorumError,
  type QuorumLockConfig,
  type QuorumMember,
  type UnansweredAttempt,
} from './quorum.ts'
import { VoteRecovery, type RecoverableQuorumLease } from './vote-recovery.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'
import { sameLock } from '../../targets/target.ts'

/** The lock, owner and time limits of a {@link HeldQuorumLease}. */
export interface QuorumLeaseConfig {
  readonly lock: QuorumLockConfig
  readonly owner: string
  /** The fixed lease time. Undefined if the lease on each member server is renewed by a watchdog. */
  readonly leaseMs: number | undefined
  /** The TTL that the watchdogs renew the votes to, if it is not their `lockWatchdogTimeout`. */
  readonly renewedTtlMs: number | undefined
  readonly maxHoldMs: number
  /** The outer lease of the same lock, if this lease is nested. */
  readonly outer: HeldQuorumLease | undefined
  /** Whether this lease has re-entered the lock, or one of its members. */
  readonly isNested: boolean
}

/**
 * The lease of a quorum lock (red lock). It consists of one lease per server, called a vote. It is held while
 * a majority of the servers' votes are held.
 */
export class HeldQuorumLease extends GroupLease implements QuorumHold, RecoverableQuorumLease {
  readonly #runtime: LockRuntime
  readonly #config: QuorumLeaseConfig
  /** The lease on each server, by member index. A lost lease stays in the map until it is replaced. */
  readonly #leaseByMemberIndex: Map<number, HeldLease>
  /**
   * Maps each vote (the lease on one server) to that server's member index. Lost votes stay in the map, so
   * that `successorOf` can find their replacements.
   */
  readonly #memberIndexByLease = new WeakMap<HeldLease, number>()
  readonly #recoveryByMemberIndex = new Map<number, VoteRecovery>()
  /**
   * The pending releases of single-server leases that were granted but never added to this quorum lease. Each
   * promise resolves to the owners that it released.
   */
  readonly #unusedVoteReleases: Promise<readonly ReleasedOwner[]>[] = []

  constructor(runtime: LockRuntime, config: QuorumLeaseConfig, votes: ReadonlyMap<number, HeldLease>) {
    const { lock, owner, maxHoldMs } = config
    const { displayName, quorum } = lock
    super(runtime, { type: 'redLock', displayName, owner, quorum, maxHoldMs }, [...votes.values()])
    this.#runtime = runtime
    this.#config = config
    this.#leaseByMemberIndex = new Map(votes)
    for (const [index, vote] of votes) this.#registerMemberLease(vote, index)
    this.onMemberLost = (lostVote) => {
      for (const [index, vote] of this.#leaseByMemberIndex) if (vote === lostVote) this.startRecovery(index)
    }
    this.onLost = () => {
      this.#endRecoveries()
    }
    for (const [index, vote] of this.#leaseByMemberIndex) if (!vote.live) this.startRecovery(index)
  }

  /**
   * The time in milliseconds until the lock is no longer held on a majority of the servers. Undefined while
   * watchdogs are renewing the lock.
   */
  get majorityRemainingMs(): number | undefined {
    if (this.#config.leaseMs === undefined && !this.renewalStopped) return undefined
    const remainingTimes = [...this.#leaseByMemberIndex.values()]
      .map(({ remaining }) => remaining)
      .sort((a, b) => b - a)
    return Math.floor(remainingTimes[this.quorum - 1] ?? 0)
  }

  /**
   * Adds the lease from a server that granted the lock after the majority was reached. The extra vote keeps
   * the majority intact if another vote is lost later.
   */
  addVote(vote: HeldLease, index: number): void {
    this.#recoveryByMemberIndex.delete(index)
    const lostVote = this.#leaseByMemberIndex.get(index)
    if (!this.addMember(vote, lostVote)) {
      this.releaseUncountedVote(vote)
      return
    }
    lostVote?.location.runtime.lostLeasesInUse.delete(lostVote)
    this.#leaseByMemberIndex.set(index, vote)
    this.#registerMemberLease(vote, index)
    if (this.renewalStopped) vote.letExpire()
  }

  /** Releases a lease that one server granted too late, after this quorum lease had ended. */
  releaseUncountedVote(vote: HeldLease): void {
    this.#unusedVoteReleases.push(vote.release().then((outcome) => (outcome === 'released' ? [vote] : [])))
  }

  /**
   * Undoes an acquire attempt that a server never answered but may have granted. Called when this quorum
   * lease has ended.
   */
  undoUnanswered(member: QuorumMember, { owner, undo }: UnansweredAttempt): void {
    this.#unusedVoteReleases.push(Promise.resolve([{ owner, location: member }]))
    undo()
  }

  /**
   * Starts reacquiring the lock on the server at `index`. `unanswered` is an earlier acquire command that got
   * no reply from that server. If this quorum lease has already ended, nothing is reacquired, and the lock
   * that this command may have taken is released.
   */
  startRecovery(index: number, unanswered?: UnansweredAttempt): void {
    const { lock, outer, isNested, renewedTtlMs } = this.#config
    const member = lock.members[index]
    if (member === undefined) return
    if (!this.live) {
      if (unanswered !== undefined) this.undoUnanswered(member, unanswered)
      return
    }
    const config = {
      lease: this,
      lock,
      member,
      index,
      outer,
      isNested,
      renewedTtlMs,
      lostVote: this.#leaseByMemberIndex.get(index),
      unanswered,
    }
    this.#recoveryByMemberIndex.set(index, new VoteRecovery(this.#runtime, config))
  }

  /**
   * Returns this lease's vote (its lease on one server). Returns null if the lock is not currently held on
   * that server, and undefined if the server is not a member.
   */
  voteOn({ runtime, target }: QuorumMember): HeldLease | null | undefined {
    const index = this.#config.lock.members.findIndex(
      (member) => member.runtime === runtime && sameLock(member.target, target),
    )
    if (index < 0) return undefined
    const vote = this.#leaseByMemberIndex.get(index)
    return vote?.live === true ? vote : null
  }

  successorOf(vote: HeldLease): HeldLease | undefined {
    return this.#leaseByMemberIndex.get(this.#memberIndexByLease.get(vote) ?? -1)
  }

  /** Asks the servers whether a majority of them still holds the lock for this lease. Never rejects. */
  async confirmMajority(): Promise<boolean> {
    return (await this.#runOnMajority((vote) => vote.ensureTtl(1))) === undefined
  }

  /**
   * Releases the lock on all servers, and resolves as soon as a majority has released it. The other releases
   * finish in the background.
   */
  protected override releaseMembers(): Promise<ReleaseOutcome> {
    this.#endRecoveries()
    const releases = this.members.map((lease) => [lease, lease.release()] as const)
    return new Promise((resolve) => {
      const finishedReleases: MemberRelease[] = []
      for (const [lease, release] of releases)
        void release.then((outcome) => {
          finishedReleases.push({ lease, outcome })
          const majorityOutcome = this.#majorityOutcome(finishedReleases)
          if (majorityOutcome !== undefined) resolve(majorityOutcome)
          else if (finishedReleases.length === releases.length)
            void Promise.all(this.#unusedVoteReleases)
              .then((ownersPerRelease) =>
                correctSameServerOutcomes(finishedReleases, ownersPerRelease.flat()),
              )
              .then((correctedReleases) => {
                resolve(this.#majorityOutcome(correctedReleases) ?? worstOutcome(correctedReleases))
              })
        })
    })
  }

  #endRecoveries(): void {
    for (const recovery of this.#recoveryByMemberIndex.values()) recovery.end()
    this.#recoveryByMemberIndex.clear()
  }

  #registerMemberLease(vote: HeldLease, index: number): void {
    this.#memberIndexByLease.set(vote, index)
    vote.voteOf = this
  }

  /**
   * Returns the overall outcome once a majority of the servers has confirmed the release, and undefined
   * before that. The outcome is `still-held` if an outer lease keeps the lock on some of the servers in that
   * majority.
   */
  #majorityOutcome(finishedReleases: readonly MemberRelease[]): ReleaseOutcome | undefined {
    const countOutcomes = (...acceptedOutcomes: readonly ReleaseOutcome[]): number =>
      finishedReleases.filter(({ outcome }) => acceptedOutcomes.includes(outcome)).length
    if (countOutcomes('released') >= this.quorum) return 'released'
    return countOutcomes('released', 'still-held') >= this.quorum ? 'still-held' : undefined
  }

  override async ensureTtl(minTtlMs: number): Promise<void> {
    const results = await this.#runOnMajority((vote) => vote.ensureTtl(minTtlMs))
    if (results !== undefined) {
      this.assertLive()
      throw createQuorumError(this.#config.lock, results)
    }
  }

  /**
   * Runs `action` on the lease of each server. Resolves to undefined as soon as it has succeeded on a
   * majority. Otherwise resolves to the results of all servers.
   */
  #runOnMajority(action: (vote: HeldLease) => Promise<void>): Promise<readonly MemberResult[] | undefined> {
    return new Promise((resolve) => {
      const results: MemberResult[] = []
      const { size } = this.#leaseByMemberIndex
      const recordResult = (result: MemberResult): void => {
        results.push(result)
        const grantedCount = results.filter(({ outcome }) => outcome === 'granted').length
        if (grantedCount >= this.quorum) resolve(undefined)
        else if (results.length === size) resolve(results)
      }
      for (const [member, vote] of this.#leaseByMemberIndex)
        action(vote).then(
          () => {
            recordResult({ member, outcome: 'granted' })
          },
          (error: unknown) => {
            recordResult({ member, outcome: 'error', error })
          },
        )
    })
  }
}

function worstOutcome(finishedReleases: readonly MemberRelease[]): ReleaseOutcome {
  for (const failureOutcome of ['unknown', 'stolen', 'expired'] as const)
    if (finishedReleases.some(({ outcome }) => outcome === failureOutcome)) return failureOutcome
  return 'unknown'
}
