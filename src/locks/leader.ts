import { diagnose } from '../diagnostics.js'
import { RetryPauses } from '../lease/commands/retry.js'
import { isTransient } from '../lease/commands/trouble.js'
import { HeldTerm, type Term } from '../lease/hold/fenced-lease.js'
import type { HeldLease } from '../lease/hold/lease.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import type { Target } from '../lease/targets/target.js'
import { resolveWaitOptions, type WaitOptions } from '../options/options.js'
import { explainUnbound } from '../unbound.js'
import { LeaseLock } from './holder-lock.js'
import { changesOf, currentLeader, type CurrentLeader, type ObserveOptions } from './leader-changes.js'
import { argumentsOf } from './run-under.js'

/** What a leader does; told by `term.signal` to end. */
export type UnderTerm<T> = (term: Term) => T | PromiseLike<T>

/**
 * One leader among all processes that campaign under one name. On the server it is the fenced lock of that name, renewed for as long as
 * its process leads.
 */
export interface Leader {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Waits until this process leads.
   * @throws WaitTimeoutError when `waitTime` is over, UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  campaign(options?: WaitOptions): Promise<Term>
  /**
   * Campaigns, runs the callback as the leader, and resigns when that has settled. If the term is lost before, it campaigns again, through
   * outages too, and runs the callback once more: what that one returned or threw counts only while it led.
   * @throws what the callback throws, and what `campaign` does
   */
  run<T>(callback: UnderTerm<T>): Promise<T>
  /** Campaigns with these options, which are for the waiting only, and runs the callback as the leader. */
  run<T>(options: WaitOptions, callback: UnderTerm<T>): Promise<T>
  /** Who leads now; undefined: nobody. @throws UnavailableError, WrongTypeError, ClosedError */
  current(): Promise<CurrentLeader | undefined>
  /**
   * Tells who leads, at once and after every change; undefined: nobody does. Terms that begin and end between two looks may be
   * missing, and while the server cannot be asked, nothing is told.
   * @throws while it is read ClosedError, WrongTypeError, the signal's reason; UnavailableError if the server refuses
   */
  observe(options?: ObserveOptions): AsyncIterableIterator<CurrentLeader | undefined>
}

/** The object behind the interface: a fenced lock whose callers wait for as long as it takes. */
export class Candidate extends LeaseLock<Term> implements Leader {
  readonly #target: Target

  static {
    explainUnbound(this, 'leader')
  }

  constructor(runtime: LockRuntime, target: Target) {
    // A term without end is the point of it, whatever the defaults of locks are.
    const defaults = { ...runtime.settings, leaseTime: undefined, waitTime: undefined, maxHold: Infinity }
    super(runtime, { target, reentrant: true, defaults, present: termOf })
    this.#target = target
  }

  async campaign(options?: WaitOptions): Promise<Term> {
    const { waitTime, ...rest } = this.#checked(options)
    return termOf(this.granted(await this.take({ waitTime, ...rest }, false), waitTime))
  }

  run<T>(callback: UnderTerm<T>): Promise<T>
  run<T>(options: WaitOptions, callback: UnderTerm<T>): Promise<T>
  async run<T>(first: WaitOptions | UnderTerm<T>, second?: UnderTerm<T>): Promise<T> {
    const { options, callback } = argumentsOf<UnderTerm<T>>(first, second)
    const wanted = this.#checked(options)
    const pauses = new RetryPauses()
    for (let lost = false; ; lost = true) {
      let term: HeldLease | undefined
      try {
        term = this.granted(await this.take(wanted, false), wanted.waitTime)
        return await this.work(term, callback, false)
      } catch (error) {
        if (!(term === undefined ? lost && isTransient(error) : await isLost(term))) throw error
        diagnose(
          this.name,
          'term-lost',
          `The term is lost, and the next one campaigned for: ${String(error)}`,
        )
        if (term === undefined) await this.runtime.commands.pause(pauses.next(), true)
        else pauses.restart()
      }
    }
  }

  current(): Promise<CurrentLeader | undefined> {
    return currentLeader(this.runtime, this.#target)
  }

  observe(options?: ObserveOptions): AsyncIterableIterator<CurrentLeader | undefined> {
    return changesOf(this.runtime, this.#target, options)
  }

  #checked(options: WaitOptions | undefined): WaitOptions & { readonly waitTime: number } {
    const { settings } = this.runtime
    resolveWaitOptions(options, settings, false)
    return { ...options, waitTime: options?.waitTime ?? Infinity }
  }
}

function termOf(lease: HeldLease): Term {
  if (lease instanceof HeldTerm) return lease
  throw new TypeError(`The lease of lock '${lease.lock}' is no term`)
}

/** Lost to others or to time, as its release may be the first to tell. What ends because its `Holdfast` is closed is not begun again. */
async function isLost(term: HeldLease): Promise<boolean> {
  const { lossReason } = term
  if (lossReason !== undefined) return lossReason !== 'closed'
  const outcome = await term.release()
  return outcome === 'stolen' || outcome === 'expired'
}
