import { ReplicationError, UnavailableError } from '../../../errors.ts'
import { beginWait } from '../../commands/call-events.ts'
import type { ServerFailure } from '../../commands/failures.ts'
import { Busy, type LockCall } from '../../waiting/lock-call.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'
import { Outage } from '../../waiting/outage.ts'
import type { GroupMember } from '../member.ts'

/** The refusal of one member of a multi-lock. */
export class BusyMember extends Busy {
  readonly member: GroupMember

  constructor({ blocker, retryPlan, isReserved }: Busy, member: GroupMember) {
    super(blocker, retryPlan, isReserved)
    this.member = member
  }
}

/** Follows the requests of one multi-lock call, to tell whether a busy lock or a failed server has stopped it. */
export class MemberOutcomes {
  readonly #runtime: LockRuntime
  readonly #call: LockCall
  readonly #outage: Outage<ServerFailure>
  #lastRefusal = new Busy(undefined)
  #requestedAtMs = 0
  #hadWaited = false

  constructor(runtime: LockRuntime, call: LockCall) {
    this.#runtime = runtime
    this.#call = call
    this.#outage = new Outage(runtime, call.displayName)
  }

  /** Whether `waitTime` has run out, or an outage has lasted for `unavailableAfter`. */
  get shouldGiveUp(): boolean {
    return this.#call.overdue || this.#outage.shouldGiveUp(this.#call)
  }

  beginRequest(): void {
    this.#requestedAtMs = this.#runtime.clock.now()
    this.#hadWaited = this.#call.hasWaited
  }

  recordReply(): void {
    this.#outage.recordReply()
    this.#call.failingSinceMs = undefined
  }

  recordRefusal(refusal: Busy, member: GroupMember): void {
    // A request that timed out behind another caller of this process may have heard nothing from the store.
    if (this.#wasCutShort && refusal.blocker === undefined && refusal.retryPlan === undefined) return
    this.recordReply()
    this.#lastRefusal = new BusyMember(refusal, member)
    if (!this.#call.overdue) beginWait(this.#runtime, this.#call, refusal.blocker)
  }

  recordFailure(error: ServerFailure): void {
    if (this.#wasCutShort) return
    // This request probably had the same problem, but timed out before the server could report it.
    if (this.#outage.error instanceof ReplicationError && error instanceof UnavailableError) return
    this.#outage.recordFailure(error, Math.max(this.#requestedAtMs, this.#call.lineMovedAtMs))
    this.#call.failingSinceMs = this.#outage.sinceMs
    if (!this.shouldGiveUp) beginWait(this.#runtime, this.#call)
  }

  /**
   * Returns the result of a call that gives up.
   * @throws the last error, unless the store has replied since
   */
  endWait(): Busy {
    if (this.#outage.error !== undefined) throw this.#outage.error
    return this.#lastRefusal
  }

  /** Whether earlier waits have left the request so little of `waitTime` that their cause stands. */
  get #wasCutShort(): boolean {
    return this.#hadWaited && this.#outage.hadNoTimeToReply(this.#call, this.#requestedAtMs)
  }
}
