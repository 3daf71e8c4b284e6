import type { ReleaseOutcome } from '../../../diagnostics.js'
import type { MemberResult } from '../../../errors.js'
import { GroupLease } from '../group-lease.js'
import type { HeldLease, QuorumHold } from '../../hold/lease.js'
import { correctSameServerOutcomes, type MemberRelease, type ReleasedOwner } from '../same-server.js'
import {
  createQuorumError,
  type QuorumLockConfig,
  type QuorumMember,
  type UnansweredAttempt,
} from './quorum.js'
import { VoteRecovery, type VoteHolder } from './vote-recovery.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { sameLock } from '../../targets/target.js'

/** The lock, owner and time limits of a {@link HeldQuorumLease}. */
export interface QuorumLeaseConfig {
  readonly lock: QuorumLockConfig
  readonly owner: string
  /** The fixed lease time; undefined if the members' watchdogs renew the votes. */
  readonly leaseMs: number | undefined
  readonly maxHoldMs: number
  /** The outer lease of the same lock, if this lease is nested. */
  readonly outer: HeldQuorumLease | undefined
}

/**
 * The lease of a quorum lock (red lock). It consists of one lease per server, called a vote. It is held while
 * a majority of the servers' votes are held.
 */
export class HeldQuorumLease extends GroupLease implements QuorumHold, VoteHolder {
  readonly #runtime: LockRuntime
  readonly #config: QuorumLeaseConfig
  /** The votes by member index. A lost vote stays until it is replaced. */
  readonly #votes: Map<number, HeldLease>
  /**
   * Maps each vote (the lease on one server) to that server's member index. Lost votes stay in the map, so
   * that `successorOf` can find their replacements.
   */
  readonly #memberIndexByVote = new WeakMap<HeldLease, number>()
  readonly #recoveries = new Map<number, VoteRecovery>()
  /**
   * The pending releases of votes that never became part of this lease. Each promise resolves to the owners
   * that it released.
   */
  readonly #uncountedReleases: Promise<readonly ReleasedOwner[]>[] = []

  constructor(runtime: LockRuntime, config: QuorumLeaseConfig, votes: ReadonlyMap<number, HeldLease>) {
    const { lock, owner, maxHoldMs } = config
    const { displayName, quorum } = lock
    super(runtime, { type: 'redLock', displayName, owner, quorum, maxHoldMs }, [...votes.values()])
    this.#runtime = runtime
    this.#config = config
    this.#votes = new Map(votes)
    for (const [index, vote] of votes) this.#registerVote(vote, index)
    this.onMemberLost = (lostVote) => {
      for (const [index, vote] of this.#votes) if (vote === lostVote) this.startRecovery(index)
    }
    this.onLost = () => {
      this.#endRecoveries()
    }
    for (const [index, vote] of this.#votes) if (!vote.live) this.startRecovery(index)
  }

  /**
   * The time in milliseconds until fewer than a majority of votes remain; undefined while watchdogs renew
   * them.
   */
  get majorityRemainingMs(): number | undefined {
    if (this.#config.leaseMs === undefined && !this.renewalStopped) return undefined
    const remainingTimes = [...this.#votes.values()].map(({ remaining }) => remaining).sort((a, b) => b - a)
    return Math.floor(remainingTimes[this.quorum - 1] ?? 0)
  }

  /**
   * Adds the lease from a server that granted the lock after the majority was reached. The extra vote keeps
   * the majority intact if another vote is lost later.
   */
  addVote(vote: HeldLease, index: number): void {
    this.#recoveries.delete(index)
    if (!this.addMember(vote, this.#votes.get(index))) {
      this.releaseUncountedVote(vote)
      return
    }
    this.#votes.set(index, vote)
    this.#registerVote(vote, index)
    if (this.renewalStopped) vote.letExpire()
  }

  /** Releases a vote that arrived too late to count, because the lease has ended. */
  releaseUncountedVote(vote: HeldLease): void {
    this.#uncountedReleases.push(vote.release().then((outcome) => (outcome === 'released' ? [vote] : [])))
  }

  /** Undoes an unanswered attempt that may have won a vote, because the lease has ended. */
  undoUnanswered(member: QuorumMember, { owner, undo }: UnansweredAttempt): void {
    this.#uncountedReleases.push(Promise.resolve([{ owner, location: member }]))
    undo()
  }

  /**
   * Starts recovering the vote on member `index`. If the lease has ended, only undoes the unanswered attempt.
   */
  startRecovery(index: number, unanswered?: UnansweredAttempt): void {
    const { lock, outer } = this.#config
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
      lostVote: this.#votes.get(index),
      unanswered,
    }
    this.#recoveries.set(index, new VoteRecovery(this.#runtime, config))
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
    const vote = this.#votes.get(index)
    return vote?.live === true ? vote : null
  }

  successorOf(vote: HeldLease): HeldLease | undefined {
    return this.#votes.get(this.#memberIndexByVote.get(vote) ?? -1)
  }

  /** Checks with the servers that a majority of the votes has been held without a gap. Never rejects. */
  async confirmMajority(): Promise<boolean> {
    return (await this.#runOnMajority((vote) => vote.ensureTtl(1))) === undefined
  }

  /**
   * Releases all votes, and resolves as soon as a majority is released. The rest finish in the background.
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
            void Promise.all(this.#uncountedReleases)
              .then((otherOwners) => correctSameServerOutcomes(finishedReleases, otherOwners.flat()))
              .then((correctedReleases) => {
                resolve(this.#majorityOutcome(correctedReleases) ?? worstOutcome(correctedReleases))
              })
        })
    })
  }

  #endRecoveries(): void {
    for (const recovery of this.#recoveries.values()) recovery.end()
    this.#recoveries.clear()
  }

  #registerVote(vote: HeldLease, index: number): void {
    this.#memberIndexByVote.set(vote, index)
    vote.voteFor(this)
  }

  /** The outcome on which a quorum of members agrees, if any. */
  #majorityOutcome(finishedReleases: readonly MemberRelease[]): ReleaseOutcome | undefined {
    const countOutcomes = (...acceptedOutcomes: readonly ReleaseOutcome[]): number =>
      finishedReleases.filter(({ outcome }) => acceptedOutcomes.includes(outcome)).length
    if (countOutcomes('released') >= this.quorum) return 'released'
    return countOutcomes('released', 'still-held') >= this.quorum ? 'still-held' : undefined
  }

  override async ensureTtl(ms: number): Promise<void> {
    const results = await this.#runOnMajority((vote) => vote.ensureTtl(ms))
    if (results !== undefined) {
      this.assertLive()
      const size = this.#config.lock.members.length
      throw createQuorumError({ displayName: this.lock, quorum: this.quorum, size }, results)
    }
  }

  /**
   * Runs `action` on every vote. Resolves to undefined once a quorum succeeds, and otherwise to all the
   * results.
   */
  #runOnMajority(action: (vote: HeldLease) => Promise<void>): Promise<readonly MemberResult[] | undefined> {
    return new Promise((resolve) => {
      const results: MemberResult[] = []
      const { size } = this.#votes
      const recordResult = (result: MemberResult): void => {
        results.push(result)
        const grantedCount = results.filter(({ outcome }) => outcome === 'granted').length
        if (grantedCount >= this.quorum) resolve(undefined)
        else if (results.length === size) resolve(results)
      }
      for (const [member, vote] of this.#votes)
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
  for (const candidate of ['unknown', 'stolen', 'expired'] as const)
    if (finishedReleases.some(({ outcome }) => outcome === candidate)) return candidate
  return 'unknown'
}
