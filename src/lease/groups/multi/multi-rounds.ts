import { EngineError } from '../../../engine/engine.js'
import { ReplicationError, UnavailableError } from '../../../errors.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import { Busy, type LockCall } from '../../waiting/lock-call.js'
import { beginWait } from '../../commands/call-events.js'
import { sleep } from '../../commands/sleep.js'
import { isTransient, unavailable, worthRetrying, type ServerTrouble } from '../../commands/failures.js'
import { giveBack } from '../group-call.js'
import { KeepAlive } from './lease-extender.js'
import type { Member, MemberLease } from '../member.js'
import { paced } from '../concurrency-limiter.js'
import { attemptTogether, canGoTogether } from './batch-acquire.js'
import { GroupQueue, type Trouble } from './multi-lock-queue.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { Outage } from '../../waiting/outage.js'
import { backoffMs } from '../../../util/timeouts.js'

/** The leases of all members. */
export type Collected = ReadonlyMap<Member, MemberLease>

/** A duration that doubles each round up to `longestMs`, less random jitter. */
interface Growth {
  readonly firstMs: number
  readonly longestMs: number
}

/** How long to wait for the first member of a round, while nothing is held. */
const PATIENCE: Growth = { firstMs: 250, longestMs: 5_000 }
/** How long to wait for each further member, while others are held. */
const STEP: Growth = { firstMs: 25, longestMs: 2_000 }
/** The pause between two rounds. */
const PAUSE: Growth = { firstMs: 5, longestMs: 100 }

/** What stopped a round. */
interface InTheWay {
  readonly member: Member | undefined
  readonly seen?: Busy['seen']
  /** Set if the server could not be reached or did not answer in time. */
  readonly error?: ServerTrouble
}

/**
 * Acquires all members or none, in rounds. A round first tries them all at once, if one script can do that.
 * It then takes them one by one, starting with the member that was blocked, and waits long for that one but
 * only briefly for the rest. A failed round releases what it took before the next begins. So two callers
 * never wait long for each other, whatever else they hold.
 */
export class Rounds {
  readonly #runtime: LockRuntime
  readonly #members: readonly Member[]
  readonly #call: LockCall
  readonly #outage: Outage<Trouble>
  #round = 0
  /** When a server was asked last. */
  #askedMs = 0

  constructor(runtime: LockRuntime, members: readonly Member[], call: LockCall) {
    this.#runtime = runtime
    this.#members = members
    this.#call = call
    this.#outage = new Outage(runtime)
  }

  /** Goes on until all are taken, or the waiting is over. */
  async run(): Promise<Collected | Busy> {
    const call = this.#call
    for (let blocked: Member | undefined; ; this.#round += 1) {
      const turn = this.#alone
        ? undefined
        : GroupQueue.of(this.#runtime).turn(call, this.#members, this.#outage)
      // Awaiting a turn that is already ours would let later callers in the same event-loop turn go first.
      const endTurn = turn instanceof Promise ? await turn : turn
      if (endTurn === undefined && !this.#alone) return this.#ended()
      const result = await this.#once(blocked).finally(endTurn)
      if (result instanceof Map) return result
      if (this.#over) return this.#ended()
      beginWait(this.#runtime, call, call.seen)
      await this.#pause()
      if (call.overdue) return this.#ended()
      blocked = result.member
    }
  }

  /** Pauses between two rounds. @throws the reason, if the call is interrupted */
  async #pause(): Promise<void> {
    const call = this.#call
    const { clock } = this.#runtime
    await sleep(call, { clock, ms: Math.min(this.#grown(PAUSE), call.restMs) })
    if (call.fired) throw call.reason
  }

  /**
   * Whether the call skips the queue: it tries only once, wants a single lock, or runs inside a lease that
   * queued callers may be waiting for.
   */
  get #alone(): boolean {
    const { options, nested } = this.#call
    return this.#members.length === 1 || options.waitTimeMs === 0 || nested || this.#runtime.scope.inside
  }

  /** Records an attempt's outcome, for the call's final result and for the callers behind it. */
  #note({ error, member, seen }: Partial<InTheWay>): void {
    if (error === undefined) {
      this.#outage.served()
      this.#call.saw(seen)
    } else if (!this.#outage.cutShort(this.#call, this.#askedMs))
      this.#outage.note(
        this.#troubleOf(error, member),
        this.#outage.known ? this.#askedMs : this.#call.startedMs,
      )
  }

  #troubleOf(error: ServerTrouble, member: Member | undefined): Trouble {
    const before = this.#outage.error?.error
    // An attempt may have been cut short before its replicas could answer.
    const short = before instanceof ReplicationError && error instanceof UnavailableError
    return {
      error: short ? before : error,
      // Members that share a script are on one server, so its failure affects them all.
      members: member === undefined || this.#canGoTogether ? this.#members : [member],
    }
  }

  /** Whether another round is of no use. */
  get #over(): boolean {
    return this.#call.options.waitTimeMs === 0 || this.#call.overdue || this.#outage.isHopeless(this.#call)
  }

  /** Ends the wait as `Busy`. @throws the server error instead, if the last attempt failed with one */
  #ended(): Busy {
    const trouble = this.#outage.error
    if (trouble !== undefined) throw trouble.error
    return new Busy(this.#call.seen)
  }

  /** One round: the leases, or what was in the way. */
  async #once(blocked: Member | undefined): Promise<Map<Member, MemberLease> | InTheWay> {
    const together = this.#canGoTogether ? await this.#together() : undefined
    if (together !== undefined) this.#note(together instanceof Map ? {} : together)
    if (together instanceof Map) return together
    if (together !== undefined && (this.#call.options.waitTimeMs === 0 || this.#call.overdue)) return together
    if (together?.seen !== undefined) beginWait(this.#runtime, this.#call, together.seen)
    // The script stops at the first busy member, so a later one that blocked the last round may still be busy.
    // Callers that forgot it would pass the earlier member between them and keep it from everybody else.
    const first = this.#members.filter((member) => member === blocked || member === together?.member).at(-1)
    const result = await this.#oneByOne(first)
    this.#note(result instanceof Map ? {} : result)
    return result
  }

  get #canGoTogether(): boolean {
    return this.#call.options.within === undefined && canGoTogether(this.#members)
  }

  /** Tries all members in one script. Returns undefined if that turns out to be impossible. */
  async #together(): Promise<Map<Member, MemberLease> | InTheWay | undefined> {
    const call = this.#call
    const [first] = this.#members
    if (first === undefined) return undefined
    this.#askedMs = this.#runtime.clock.now()
    try {
      const result = await attemptTogether(first.runtime, call, this.#members)
      if ('leases' in result) return new Map(result.leases)
      return { member: this.#members[result.index], seen: result.busy.seen }
    } catch (error) {
      if (call.fired || !(error instanceof EngineError)) throw error
      // The error may have revealed that a single address is in front of a cluster.
      if (!this.#canGoTogether) return undefined
      if (!worthRetrying(error)) throw error
      return { member: undefined, error: unavailable(error, call.title) }
    }
  }

  async #oneByOne(blocked: Member | undefined): Promise<Map<Member, MemberLease> | InTheWay> {
    const { clock } = this.#runtime
    const { options } = this.#call
    const taken = new Map<Member, MemberLease>()
    const keepAlive = options.leaseMs === undefined ? undefined : new KeepAlive(clock, options.leaseMs, taken)
    const ended = new AbortController()
    const abort = (reason: unknown): void => {
      ended.abort(reason)
    }
    this.#call.listen(abort)
    try {
      const inTheWay = await this.#takeAll(taken, blocked, ended.signal)
      if (inTheWay === undefined) return taken
      await giveBack(this.#runtime, taken.values())
      return inTheWay
    } catch (error) {
      // A failed or aborted call does not wait for the releases.
      void giveBack(this.#runtime, taken.values())
      throw error
    } finally {
      this.#call.ignore(abort)
      keepAlive?.stop()
    }
  }

  /** Takes the members in order. Returns what stopped the round, or undefined if all were taken. */
  async #takeAll(
    taken: Map<Member, MemberLease>,
    blocked: Member | undefined,
    signal: AbortSignal,
  ): Promise<InTheWay | undefined> {
    const owner = this.#runtime.newOwner()
    const order = blocked === undefined ? [] : [blocked]
    for (const member of this.#members) if (member !== blocked) order.push(member)
    for (const member of order) {
      const patience = taken.size === 0 ? PATIENCE : STEP
      const result = await this.#take(member, { owner, signal, patience: this.#grown(patience) })
      if ('inTheWay' in result) return result.inTheWay
      taken.set(member, result.lease)
    }
    await this.#begin([...taken.values()])
    const lost = order.find((member) => taken.get(member)?.held !== true)
    return lost === undefined ? undefined : { member: lost }
  }

  async #take(
    member: Member,
    {
      owner,
      signal,
      patience,
    }: { readonly owner: string; readonly signal: AbortSignal; readonly patience: number },
  ): Promise<{ readonly lease: MemberLease } | { readonly inTheWay: InTheWay }> {
    const { options, deadlineMs } = this.#call
    this.#askedMs = this.#runtime.clock.now()
    // Every member gets one attempt, even if the time is already up.
    const restMs = options.waitTimeMs === 0 ? 0 : Math.max(1, deadlineMs - this.#askedMs)
    // A sole member gets the full wait, since the call holds nothing that could block others meanwhile.
    const only = this.#members.length === 1
    const waitTimeMs = only
      ? restMs
      : Math.min(restMs, patience, Math.max(1, this.#outage.patienceMs(this.#call)))
    try {
      const part = { parent: this.#call, owner }
      const result = await member.acquire(optionsFor(member, { ...options, waitTimeMs, signal }), part)
      if (!this.#outage.known) this.#outage.served()
      return result instanceof Busy ? { inTheWay: { member, seen: result.seen } } : { lease: result }
    } catch (error) {
      // The step's time limit may just have been too short. If the call times out, the last error is
      // reported.
      if (this.#call.fired || only || !isTransient(error)) throw error
      return { inTheWay: { member, error } }
    }
  }

  /** Restarts every member's lease time once the last member is taken. */
  async #begin(taken: readonly MemberLease[]): Promise<void> {
    const { leaseMs } = this.#call.options
    if (leaseMs === undefined || taken.length === 1) return
    // A lease that cannot be extended either fails the `held` check that follows, or keeps its remaining
    // time.
    await Promise.allSettled(paced(taken, (lease) => lease.extend(leaseMs)))
  }

  #grown({ firstMs, longestMs }: Growth): number {
    return backoffMs(this.#round, firstMs, longestMs) * (0.5 + Math.random() / 2)
  }
}

/** The options for one member, without those that apply to the group as a whole. */
function optionsFor(member: Member, options: ResolvedAcquireOptions): ResolvedAcquireOptions {
  const { within } = options
  return {
    ...options,
    within: within === undefined ? undefined : member.within(within),
    minHoldMs: 0,
    maxHoldMs: Infinity,
  }
}
