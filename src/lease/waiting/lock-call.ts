import type { Clock, Timer } from '../../clock.js'
import type { ObjectType } from '../../diagnostics.js'
import type { EngineError, Shortfall } from '../../engine/engine.js'
import type { ResolvedAcquireOptions } from '../../options/options.js'
import type { BackoffPauses } from '../targets/backoff.js'
import { Call } from '../commands/call.js'
import { typeOf, type Target } from '../targets/target.js'
import type { HeldLease } from '../hold/lease.js'
import type { LiveStep, Path } from '../hold/scope.js'
import type { PreviousHolder } from './local-turns.js'
import type { LockRuntime } from './lock-runtime.js'
import type { RetryPlan } from './look-plan.js'

/** The lock was still busy at the end: what `tryAcquire` turns into null and `acquire` into an error. */
export class Busy {
  readonly seen: { readonly holder: string; readonly ttlMs: number } | undefined
  /** When to look again; undefined: at the end of the TTL that was seen. */
  readonly retryPlan: RetryPlan | undefined

  constructor(seen: { readonly holder: string; readonly ttlMs: number } | undefined, retryPlan?: RetryPlan) {
    this.seen = seen
    this.retryPlan = retryPlan
  }
}

/** The permits of an object that several can hold, as an answer told of them. */
export interface PermitCount {
  /** How many are free. */
  readonly free: number
  /** How many there are in all. */
  readonly total: number
  /** When the next one expires, `Infinity`: none does; undefined: that was not told. */
  readonly nextMs: number | undefined
}

/** What a call for permits knows of them. */
export interface WantedPermits {
  readonly wanted: number
  /** What the last answer told. */
  count: PermitCount | undefined
}

/** How a reader is let in. */
export interface Reader {
  /** The owner that writes and lets it in beside itself; empty: none. */
  writer: string
  /** Somebody of this process was let in, and lets this call in with it. */
  letIn: boolean
  /** The caller reads already: told to engines that keep an order. */
  reads: boolean
}

/** Several locks that are taken as one. */
export interface Parts {
  /** What events call them together. */
  readonly type: ObjectType
  readonly locks: readonly { readonly runtime: LockRuntime; readonly target: Target }[]
  /** So many of them are needed. */
  readonly quorum: number
}

/** One call of `acquire` or one of its kin, until it has a lease or not. */
export class LockCall extends Call<ResolvedAcquireOptions> {
  readonly target: Target
  /** Too few replicas had confirmed the last answered attempt. */
  shortfall: Shortfall | undefined = undefined
  /** How many grants were over before the answer was there. */
  lateGrants = 0
  /** Why the last attempt was not served, if anybody said why. */
  trouble: EngineError | undefined = undefined
  /** What the last answered attempt saw. */
  seen: Busy['seen'] = undefined
  /** The permits that it wants; undefined: it is for something else. */
  leased: WantedPermits | undefined = undefined
  /** How it is let in as a reader; undefined: it is none. */
  readonly reader: Reader | undefined
  /** The path of the calling code. */
  from: Path | undefined = undefined
  /** What another caller of this process has handed on to it. */
  handedOver: HeldLease | undefined = undefined
  /** The lease that it runs under, but waits for like anybody. */
  outside: LiveStep | undefined = undefined
  /** Tells of that, if it takes long. */
  reminder: Timer | undefined = undefined
  /** The locks that it wants, if these are several. */
  parts: Parts | undefined = undefined
  /** Called when the call is over, whatever came of it. */
  onEnd: (() => void) | undefined = undefined
  /** When to try again, where nobody tells of a release. */
  pauses: BackoffPauses | undefined = undefined
  #owner: string
  #previousHolder: PreviousHolder | undefined = undefined
  #unsure = false
  #queued = false

  constructor(
    target: Target,
    options: ResolvedAcquireOptions,
    setting: { readonly clock: Clock; readonly owner: string },
  ) {
    super(target.title, options, setting.clock)
    this.target = target
    this.#owner = setting.owner
    this.reader = typeOf(target).reading === true ? { writer: '', letIn: false, reads: false } : undefined
  }

  /** The owner of all attempts of this call; a new one after each give-back. */
  get owner(): string {
    return this.#owner
  }

  /** The next attempt is to take the place of a holder of this process. */
  follow(previousHolder: PreviousHolder): void {
    this.#previousHolder = previousHolder
  }

  /** That holder, once: whoever takes it has to settle with it. */
  takePreviousHolder(): PreviousHolder | undefined {
    const previousHolder = this.#previousHolder
    this.#previousHolder = undefined
    return previousHolder
  }

  /** A copy of this owner's acquire may have been applied without our knowing, or may be on its way. */
  get unsure(): boolean {
    return this.#unsure
  }

  /** The owner has a place in a queue of the engine. */
  get queued(): boolean {
    return this.#queued
  }

  /** An attempt of this owner was not surely the only one, or not surely in vain. */
  markUnsure(): void {
    this.#unsure = true
  }

  /** The engine has put the owner into its queue. */
  enqueued(): void {
    this.#queued = true
  }

  /** The call has nothing more to undo for its owner: a lease, or a release that will be sent, sees to that. */
  settled(): void {
    this.#unsure = false
    this.#queued = false
  }

  /** Goes on as another owner. */
  become(owner: string): void {
    this.#owner = owner
    this.settled()
  }

  /** How many permits it wants. */
  get permits(): number {
    return this.leased?.wanted ?? 1
  }

  override get type(): ObjectType {
    return this.parts?.type ?? typeOf(this.target).toldAs
  }

  override get what(): 'lock' | 'semaphore' {
    return typeOf(this.target).noun === undefined ? 'lock' : 'semaphore'
  }

  override get patient(): boolean {
    return typeOf(this.target).patient === true
  }

  override isCutOff(closed: boolean): boolean {
    if (this.parts === undefined) return closed
    const { locks, quorum } = this.parts
    const gone = locks.filter(({ runtime: { commands } }) => commands.engine.closed === true)
    return gone.length > locks.length - quorum
  }

  override end(): void {
    super.end()
    this.reminder?.cancel()
    this.onEnd?.()
    this.onEnd = undefined
  }
}
