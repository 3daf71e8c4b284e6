import type { Timer } from '../../../clock.js'
import { attempt, leaseMsOf } from '../../acquire/attempt.js'
import { LockCall } from '../../waiting/lock-call.js'
import { HeldLease } from '../../hold/lease.js'
import { leaseTimeOf, type QuorumLock, type QuorumMember, type Unheard } from './quorum.js'
import type { HeldQuorumLease } from './quorum-lease.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { RetryPauses } from '../../commands/retry.js'

/** Whether a lease around this one has the vote costs no command, so it is asked more often than a server. */
const LOOK_AROUND_MS = 1_000

/** What a lease over several servers lacks. */
export interface MissingTerms {
  readonly lease: HeldQuorumLease
  readonly lock: QuorumLock
  readonly member: QuorumMember
  readonly index: number
  /** The lease of the same lock that it was taken inside of. */
  readonly outer: HeldQuorumLease | undefined
  /** The vote that it had; undefined: it never had one. */
  readonly lost: HeldLease | undefined
  /** What an attempt may have left there. */
  readonly unheard: Unheard | undefined
}

/**
 * A vote that a lease over several servers does not have. As long as the others are a majority, it is asked for at once, then
 * less and less often, but no less than leases are renewed, and taken when it is free: else a long lease would bear only so
 * many failures in all, however far apart they are.
 *
 *     missing ──free──▶ taken ──a majority confirms itself──▶ counted
 *        └────────────────┴──the lease is over──▶ given back
 *
 * A server that has lost its data may have forgotten somebody's vote, and is to stay out for the longest lease before it
 * helps anybody to a new majority. This is none: the majority which confirms itself after the vote was taken has been
 * there all the time, so whoever had that vote before had no majority with it. Without that proof a lock that was freed
 * by force, or on several servers at once, would be put together again vote by vote, although others had it meanwhile.
 */
export class MissingVote {
  readonly #runtime: LockRuntime
  readonly #terms: MissingTerms
  /** The owner that has the votes of the other servers. */
  #owner: string
  /** A copy of an acquire of this owner may be on its way. */
  #unheard: Unheard | undefined
  /** Lets the member's `Holdfast` close. */
  #settle: (() => void) | undefined
  #taken: HeldLease | undefined
  #timer: Timer | undefined
  /** The first pauses are short: most often an attempt of somebody else is in the way, which is given back within milliseconds. */
  readonly #pauses = new RetryPauses()

  constructor(runtime: LockRuntime, terms: MissingTerms) {
    const { lost, lease, unheard } = terms
    this.#runtime = runtime
    this.#terms = terms
    this.#owner = unheard?.owner ?? lost?.hold.owner ?? lease.owner
    this.#suppose(unheard)
    this.#lookIn(lost === undefined ? this.#pauses.next(this.#periodMs) : 0)
  }

  /** The lease is over: nothing is left of the vote. */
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
    // Nobody relies on it yet: its loss is no news.
    taken?.muteLossWarning()
    const counts = taken !== undefined && lease.live && (await lease.proveMajority()) && taken.live
    if (!lease.live) this.end()
    else if (counts) lease.admit(taken, index)
    else this.#lookIn(this.#pauses.next(this.#periodMs))
  }

  /** The vote, if it is free. */
  #take(): Promise<HeldLease | undefined> | HeldLease | undefined {
    const { member, outer } = this.#terms
    const around = outer?.live === true ? outer.voteOn(member) : undefined
    // What the lease around this one has not, is for that one to take.
    return around === undefined ? this.#ask(member) : around?.beside()
  }

  async #ask({ runtime, target }: QuorumMember): Promise<HeldLease | undefined> {
    const leaseMs = this.#terms.lease.restMs
    // What undoes an earlier attempt of this owner would take the vote away again; a tombstone refuses it for a while after.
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
      // The server is away, or refuses: it is asked again.
      return undefined
    } finally {
      // An owner that was ended there has got a successor.
      this.#owner = call.owner
      this.#suppose(call.unsure ? this.#leftBy(call) : undefined)
      runtime.finish(call)
    }
  }

  /** What may be left there from now on. */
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
