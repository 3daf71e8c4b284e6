import { setMaxListeners } from 'node:events'
import { abortReason } from '../../abort-reason.js'
import type { Clock } from '../../clock.js'
import type { ObjectType } from '../../diagnostics.js'
import type { CallRuntime } from './call-runtime.js'
import type { CallSite } from './call-sites.js'
import type { Linked } from './chain.js'
import { Interrupt } from './interrupt.js'

/** A first attempt may take this long even if `waitTime` is shorter, so that a healthy server can answer it. */
const FIRST_ATTEMPT_MS = 100

/** How long a call is ready to wait, and what ends it before. */
export interface CallTerms {
  readonly waitTimeMs: number
  readonly signal: AbortSignal | undefined
}

/** One call that may wait, whatever for: its deadline, and its ends by signal and by closing. */
export abstract class Call<O extends CallTerms = CallTerms> extends Interrupt implements Linked<Call> {
  before: Call | undefined = undefined
  after: Call | undefined = undefined
  /** The name of the object, as the caller gave it. */
  readonly title: string
  readonly options: O
  readonly startedMs: number
  /** When waiting is over. */
  readonly deadlineMs: number
  /** It enters a lease that is held: closing does not end it, as long as that lease goes on. */
  nested = false
  /** The `wait` event has been published. */
  announced = false
  /** The call that this one is a part of, and which tells and counts for both. */
  parent: Call | undefined = undefined
  /** Where it was called, if that was noted. */
  site: CallSite | undefined = undefined
  /** It has ended, with or without success. */
  over = false
  readonly #clock: Clock
  readonly #signal: AbortSignal | undefined
  readonly #onAbort: (() => void) | undefined
  #explained = false
  #suspected = false

  constructor(title: string, options: O, clock: Clock) {
    super()
    this.title = title
    this.options = options
    this.#clock = clock
    this.startedMs = clock.now()
    this.deadlineMs = this.startedMs + options.waitTimeMs
    this.#signal = options.signal
    if (options.signal !== undefined) {
      const { signal } = options
      this.#onAbort = () => {
        this.fire(abortReason(signal))
      }
      // One signal for all calls of a program is usual, and its listeners are no leak: each goes with its call.
      if (signal instanceof EventTarget) setMaxListeners(0, signal)
      signal.addEventListener('abort', this.#onAbort, { once: true })
    }
  }

  /** The type of what it waits for, as events call it. */
  abstract get type(): ObjectType

  /** What it waits for, as messages call it. */
  abstract get what(): 'lock' | 'semaphore' | 'latch'

  /** Whether it is there to wait, however long. */
  get patient(): boolean {
    return false
  }

  /** Asks for whom or what it waits, in words that follow its name. */
  whom(runtime: CallRuntime): Promise<string> {
    return Promise.resolve(`has not come (${runtime.commands.engine.name})`)
  }

  /** Whether what it waits for cannot come, when the client of its `Holdfast` is closed, or is not. */
  isCutOff(closed: boolean): boolean {
    return closed
  }

  /** A warning has said for whom it waits. */
  get explained(): boolean {
    return this.#explained
  }

  /** Somebody has looked whether it waits for itself. */
  get suspected(): boolean {
    return this.#suspected
  }

  /** Whether to look now, and only now, if it waits for itself: it has waited for so long. */
  takeSelfWaitCheck(afterMs: number): boolean {
    if (this.#suspected || this.waitedMs < afterMs) return false
    this.#suspected = true
    return true
  }

  /** A warning says for whom it waits. */
  explain(): void {
    this.#explained = true
  }

  /** Milliseconds since the call. */
  get waitedMs(): number {
    return this.#clock.now() - this.startedMs
  }

  /** Whether waiting is over. */
  get overdue(): boolean {
    return this.#clock.now() >= this.deadlineMs
  }

  /** Until when an attempt begun now may take. */
  attemptDeadline(commandTimeoutMs: number, nowMs: number = this.#clock.now()): number {
    const { waitTimeMs } = this.options
    const longest = nowMs + commandTimeoutMs
    if (waitTimeMs === 0) return this.startedMs + commandTimeoutMs
    return Math.min(
      longest,
      this.startedMs + Math.max(waitTimeMs, Math.min(commandTimeoutMs, FIRST_ATTEMPT_MS)),
    )
  }

  /** Whether the caller aborted in the tick in which it got what it wanted: then that is given back. */
  disowns(got: { release(): Promise<unknown> }): boolean {
    if (this.fired) void got.release()
    return this.fired
  }

  /** The call is over: stops listening to the caller's signal. */
  end(): void {
    this.over = true
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener('abort', this.#onAbort)
  }
}
