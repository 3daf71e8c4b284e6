import type { ReleaseOutcome } from '../../../diagnostics.js'
import type { MemberResult } from '../../../errors.js'
import { GroupLease } from '../group-lease.js'
import type { HeldLease, QuorumHold } from '../../hold/lease.js'
import { endedAsOne, type Ended, type Freed } from '../same-server.js'
import { troubleOf, type QuorumLock, type QuorumMember, type Unheard } from './quorum.js'
import { MissingVote } from './vote-recovery.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { sameLock } from '../../targets/target.js'

/** What a lease over several servers begins with. */
export interface QuorumLeaseTerms {
  readonly lock: QuorumLock
  readonly owner: string
  /** Undefined: kept alive by the watchdogs. */
  readonly leaseMs: number | undefined
  readonly maxHoldMs: number
  /** The outer lease of the same lock, if this lease is nested. */
  readonly outer: HeldQuorumLease | undefined
}

/** The lease of a lock over several servers that users hold: held as long as a majority of them is. */
export class HeldQuorumLease extends GroupLease implements QuorumHold {
  readonly #runtime: LockRuntime
  readonly #terms: QuorumLeaseTerms
  /** The votes by member index. A lost vote stays until it is replaced. */
  readonly #votes: Map<number, HeldLease>
  /**
   * The member index of each vote, including replaced ones: code running inside those looks up the successor.
   */
  readonly #indices = new WeakMap<HeldLease, number>()
  readonly #missing = new Map<number, MissingVote>()
  /** The releases of votes that never counted. Each resolves to the owners that it freed. */
  readonly #uncounted: Promise<readonly Freed[]>[] = []

  constructor(runtime: LockRuntime, terms: QuorumLeaseTerms, votes: ReadonlyMap<number, HeldLease>) {
    const { lock, owner, maxHoldMs } = terms
    const { title, quorum } = lock
    super(runtime, { type: 'redLock', title, owner, quorum, maxHoldMs }, [...votes.values()])
    this.#runtime = runtime
    this.#terms = terms
    this.#votes = new Map(votes)
    for (const [index, vote] of votes) this.#enrol(vote, index)
    this.onWeaker = (lost) => {
      for (const [index, vote] of this.#votes) if (vote === lost) this.miss(index)
    }
    this.onOver = () => {
      this.#endMissing()
    }
    for (const [index, vote] of this.#votes) if (!vote.live) this.miss(index)
  }

  /** How much longer a majority of the votes lasts; undefined while the watchdogs renew them. */
  get restMs(): number | undefined {
    if (this.#terms.leaseMs === undefined && !this.expires) return undefined
    const rests = [...this.#votes.values()].map(({ remaining }) => remaining).sort((a, b) => b - a)
    return Math.floor(rests[this.quorum - 1] ?? 0)
  }

  /**
   * Adds a vote that was granted after the majority was reached. It can make up for one that is lost later.
   */
  admit(vote: HeldLease, index: number): void {
    this.#missing.delete(index)
    if (!this.join(vote, this.#votes.get(index))) {
      this.dismiss(vote)
      return
    }
    this.#votes.set(index, vote)
    this.#enrol(vote, index)
    if (this.expires) vote.letExpire()
  }

  /** Gives back a vote that never counted, since the lease is over. */
  dismiss(vote: HeldLease): void {
    this.#uncounted.push(vote.release().then((outcome) => (outcome === 'released' ? [vote] : [])))
  }

  /** Undoes an unanswered attempt that may have won a vote, since the lease is over. */
  undo(member: QuorumMember, { owner, undo }: Unheard): void {
    this.#uncounted.push(Promise.resolve([{ owner, home: member }]))
    undo()
  }

  /** Records that the lease has no known vote on this member, and starts trying to get one. */
  miss(index: number, unheard?: Unheard): void {
    const { lock, outer } = this.#terms
    const member = lock.members[index]
    if (member === undefined) return
    if (!this.live) {
      if (unheard !== undefined) this.undo(member, unheard)
      return
    }
    const terms = { lease: this, lock, member, index, outer, lost: this.#votes.get(index), unheard }
    this.#missing.set(index, new MissingVote(this.#runtime, terms))
  }

  /** The live vote on a server; null if there is none right now, undefined if the server is not a member. */
  voteOn({ runtime, target }: QuorumMember): HeldLease | null | undefined {
    const index = this.#terms.lock.members.findIndex(
      (member) => member.runtime === runtime && sameLock(member.target, target),
    )
    if (index < 0) return undefined
    const vote = this.#votes.get(index)
    return vote?.live === true ? vote : null
  }

  successorOf(vote: HeldLease): HeldLease | undefined {
    return this.#votes.get(this.#indices.get(vote) ?? -1)
  }

  /** Asks for proof that a majority of the votes has been held without a gap. Never rejects. */
  async proveMajority(): Promise<boolean> {
    return (await this.#askMost((vote) => vote.raise(1))) === undefined
  }

  /** Resolves as soon as a majority has released. The remaining releases finish in the background. */
  protected override releaseMembers(): Promise<ReleaseOutcome> {
    this.#endMissing()
    const releases = this.members.map((lease) => [lease, lease.release()] as const)
    return new Promise((resolve) => {
      const all: Ended[] = []
      for (const [lease, release] of releases)
        void release.then((outcome) => {
          all.push({ lease, outcome })
          const decided = this.#outcome(all)
          if (decided !== undefined) resolve(decided)
          else if (all.length === releases.length)
            void Promise.all(this.#uncounted)
              .then((others) => endedAsOne(all, others.flat()))
              .then((ended) => {
                resolve(this.#outcome(ended) ?? worst(ended))
              })
        })
    })
  }

  #endMissing(): void {
    for (const missing of this.#missing.values()) missing.end()
    this.#missing.clear()
  }

  #enrol(vote: HeldLease, index: number): void {
    this.#indices.set(vote, index)
    vote.voteFor(this)
  }

  /** The outcome on which a quorum of members agrees, if any. */
  #outcome(all: readonly Ended[]): ReleaseOutcome | undefined {
    const count = (...which: readonly ReleaseOutcome[]): number =>
      all.filter(({ outcome }) => which.includes(outcome)).length
    if (count('released') >= this.quorum) return 'released'
    return count('released', 'still-held') >= this.quorum ? 'still-held' : undefined
  }

  override async raise(ms: number): Promise<void> {
    const results = await this.#askMost((vote) => vote.raise(ms))
    if (results !== undefined) {
      this.assertLive()
      const size = this.#terms.lock.members.length
      throw troubleOf({ title: this.lock, quorum: this.quorum, size }, results)
    }
  }

  /** Runs `ask` on every vote. Resolves to undefined once a quorum succeeds, otherwise to all the results. */
  #askMost(ask: (vote: HeldLease) => Promise<void>): Promise<readonly MemberResult[] | undefined> {
    return new Promise((resolve) => {
      const results: MemberResult[] = []
      const { size } = this.#votes
      const count = (result: MemberResult): void => {
        results.push(result)
        const granted = results.filter(({ outcome }) => outcome === 'granted').length
        if (granted >= this.quorum) resolve(undefined)
        else if (results.length === size) resolve(results)
      }
      for (const [member, vote] of this.#votes)
        ask(vote).then(
          () => {
            count({ member, outcome: 'granted' })
          },
          (error: unknown) => {
            count({ member, outcome: 'error', error })
          },
        )
    })
  }
}

function worst(all: readonly Ended[]): ReleaseOutcome {
  for (const worse of ['unknown', 'stolen', 'expired'] as const)
    if (all.some(({ outcome }) => outcome === worse)) return worse
  return 'unknown'
}
