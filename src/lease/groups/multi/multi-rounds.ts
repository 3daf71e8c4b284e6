import { EngineError } from '../../../engine/engine.js'
import { ReplicationError, UnavailableError } from '../../../errors.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import { Busy, type LockCall } from '../../waiting/lock-call.js'
import { beginWait } from '../../commands/call-events.js'
import { sleep } from '../../commands/sleep.js'
import { isTransient, unavailable, worthRetrying, type ServerTrouble } from '../../commands/trouble.js'
import { giveBack } from '../group-call.js'
import { KeepAlive } from '../keep-alive.js'
import type { Member, MemberLease } from '../member.js'
import { attemptTogether, canGoTogether } from './multi-attempt.js'
import { GroupQueue, type Trouble } from './group-queue.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { Outage } from '../../waiting/outage.js'

/** The leases of all members. */
export type Collected = ReadonlyMap<Member, MemberLease>

/** How a time grows: doubled by each round up to the longest, and a random part of it is left out. */
interface Growth {
  readonly firstMs: number
  readonly longestMs: number
}

/** For the first member of a round, while nothing is held. */
const PATIENCE: Growth = { firstMs: 250, longestMs: 5_000 }
/** For another member, while some are held. */
const STEP: Growth = { firstMs: 25, longestMs: 2_000 }
/** Between two rounds. */
const PAUSE: Growth = { firstMs: 5, longestMs: 100 }

/** What stopped a round. */
interface InTheWay {
  readonly member: Member | undefined
  readonly seen?: Busy['seen']
  /** It could not be asked, or did not answer in time. */
  readonly error?: ServerTrouble
}

/**
 * Takes all members, or none, in rounds. A round tries all at once where one script can do that; then one by one, with
 * patience for the first, which is the one that was in the way, and little for the others. Then it frees what it has
 * taken, and the next round begins. So nobody waits for long for somebody who waits for him, whatever else they hold.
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
      // To wait for a turn that is there would let those go first that ask later in the same turn of the event loop.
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

  /** Between two rounds. @throws the reason why the call ended */
  async #pause(): Promise<void> {
    const call = this.#call
    const { clock } = this.#runtime
    await sleep(call, { clock, ms: Math.min(this.#grown(PAUSE), call.restMs) })
    if (call.fired) throw call.reason
  }

  /** Whoever tries once, wants only one, or is inside of a lease that others may wait for, does not stand in line. */
  get #alone(): boolean {
    const { options, nested } = this.#call
    return this.#members.length === 1 || options.waitTimeMs === 0 || nested || this.#runtime.scope.inside
  }

  /** Keeps what an attempt has found out, for the end of the waiting and for those who stand behind. */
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
      // Those that go together are on one server.
      members: member === undefined || this.#canGoTogether ? this.#members : [member],
    }
  }

  /** Whether another round is of no use. */
  get #over(): boolean {
    return this.#call.options.waitTimeMs === 0 || this.#call.overdue || this.#outage.isHopeless(this.#call)
  }

  /** The end of the waiting: the last cause decides. @throws what the servers failed with, if that is why */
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
    const first = together?.member ?? blocked
    if (together !== undefined && (this.#call.options.waitTimeMs === 0 || this.#call.overdue)) return together
    if (together?.seen !== undefined) beginWait(this.#runtime, this.#call, together.seen)
    const result = await this.#oneByOne(first)
    this.#note(result instanceof Map ? {} : result)
    return result
  }

  get #canGoTogether(): boolean {
    return this.#call.options.within === undefined && canGoTogether(this.#members)
  }

  /** Undefined: one script cannot take them. */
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
      // A single address may stand before a cluster; that is known from now on.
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
      // Whoever gave up does not wait for that.
      void giveBack(this.#runtime, taken.values())
      throw error
    } finally {
      this.#call.ignore(abort)
      keepAlive?.stop()
    }
  }

  /** Undefined: all are taken. */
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
    // A member that is tried when time is up is tried all the same: one try is never too much.
    const restMs = options.waitTimeMs === 0 ? 0 : Math.max(1, deadlineMs - this.#askedMs)
    // The only one is waited for to the end: there is nothing that anybody else could wait for.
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
      // Perhaps only the step was too short; in the end the last error counts.
      if (this.#call.fired || only || !isTransient(error)) throw error
      return { inTheWay: { member, error } }
    }
  }

  /** The lease time of all begins when the last one is taken. */
  async #begin(taken: readonly MemberLease[]): Promise<void> {
    const { leaseMs } = this.#call.options
    if (leaseMs === undefined || taken.length === 1) return
    // Those that cannot be extended are found not to be held, or have to do with the time that they have.
    await Promise.allSettled(taken.map((lease) => lease.extend(leaseMs)))
  }

  #grown({ firstMs, longestMs }: Growth): number {
    return Math.min(firstMs * 2 ** this.#round, longestMs) * (0.5 + Math.random() / 2)
  }
}

/** The options for one member: what is about the whole is left out. */
function optionsFor(member: Member, options: ResolvedAcquireOptions): ResolvedAcquireOptions {
  const { within } = options
  return {
    ...options,
    within: within === undefined ? undefined : member.within(within),
    minHoldMs: 0,
    maxHoldMs: Infinity,
  }
}
