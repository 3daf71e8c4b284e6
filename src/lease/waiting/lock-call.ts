import type { ObjectType } from '../../diagnostics.js'
import type { ResolvedAcquireOptions } from '../../options/options.js'
import { BackoffPauses, type BackoffPolicy } from '../targets/backoff.js'
import { Call, type CallSetting } from '../commands/call.js'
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

/** What lets a reader in although writers of this process wait. */
class Reader {
  /** The owner that writes and lets this reader in beside itself; empty: none. */
  writer = ''
  #letIn = false

  /** The read is taken inside the write of this owner; empty: not any more. */
  beside(writer: string): void {
    this.writer = writer
  }

  /** Another reader of this process has got the lock, and the next attempt goes in with it. */
  letIn(): void {
    this.#letIn = true
  }

  /** Whether the attempt that begins now goes ahead of waiting writers. */
  takePrecedence(): boolean {
    const letIn = this.#letIn
    this.#letIn = false
    return letIn || this.writer !== ''
  }
}

/** Several locks that are taken as one. */
export interface Parts {
  /** What events call them together. */
  readonly type: ObjectType
  readonly locks: readonly { readonly runtime: LockRuntime; readonly target: Target }[]
  /** So many of them are needed. */
  readonly quorum: number
}

/** What is known of a call for a lock when it begins. */
export interface LockCallSetting extends CallSetting {
  /** The owner of the first attempt. */
  readonly owner: string
  /** The path of the calling code. */
  readonly from?: Path | undefined
  /** The lease that the caller runs under, but waits for like anybody else. */
  readonly outside?: LiveStep | undefined
  /** The locks that the call wants, if these are several. */
  readonly parts?: Parts | undefined
  /** How many permits the call wants. @defaultValue 1 */
  readonly permits?: number | undefined
  /** When to try again, where nobody tells of a release. */
  readonly backoff?: BackoffPolicy | undefined
}

/** One call of `acquire` or one of its kin, until it has a lease or not. */
export class LockCall extends Call<ResolvedAcquireOptions> {
  readonly target: Target
  readonly outside: LiveStep | undefined
  readonly parts: Parts | undefined
  readonly permits: number
  readonly pauses: BackoffPauses | undefined
  /** Undefined: the call is not for a read lock. */
  readonly reader: Reader | undefined
  /** The holder that the last answered attempt saw. */
  seen: Busy['seen'] = undefined
  /** The permits that the last answered attempt counted. */
  permitCount: PermitCount | undefined = undefined
  /** The lease that another caller of this process has handed over. */
  handedOver: HeldLease | undefined = undefined
  readonly #from: Path | undefined
  #owner: string
  #previousHolder: PreviousHolder | undefined = undefined
  #unsure = false
  #queued = false
  #lateGrants = 0

  constructor(target: Target, options: ResolvedAcquireOptions, setting: LockCallSetting) {
    super(target.title, options, setting)
    this.target = target
    this.outside = setting.outside
    this.parts = setting.parts
    this.permits = setting.permits ?? 1
    this.pauses = setting.backoff && new BackoffPauses(setting.backoff)
    this.reader = typeOf(target).reading === true ? new Reader() : undefined
    this.#from = setting.from
    this.#owner = setting.owner
  }

  /** The path of the calling code; undefined while the call re-enters, since it competes with nobody then. */
  get from(): Path | undefined {
    return this.nested ? undefined : this.#from
  }

  /** An attempt found this holder in its way. */
  saw(seen: Busy['seen']): void {
    this.seen = seen
  }

  /** An attempt found so many permits. */
  counted(count: PermitCount): void {
    this.permitCount = count
  }

  /** Counts a grant that had expired when it arrived, and returns how many there were. */
  countLateGrant(): number {
    return ++this.#lateGrants
  }

  /** Another caller of this process hands its lock over. */
  receive(lease: HeldLease): void {
    this.handedOver = lease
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

  override get unsure(): boolean {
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

  override get underLease(): boolean {
    return this.nested || this.outside !== undefined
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
}
