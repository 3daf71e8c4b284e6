import { abortReason } from '../util/errors.js'
import { UnavailableError } from '../errors.js'
import { fetchHighestToken } from '../lease/acquire/holders.js'
import { Interrupt } from '../lease/commands/interrupt.js'
import { RetryDelays } from '../lease/commands/retry.js'
import { sleep } from '../lease/commands/sleep.js'
import { isRefusal } from '../lease/commands/failures.js'
import { typeOf, type Target } from '../lease/targets/target.js'
import { WakeupSubscription } from '../lease/waiting/wakeup-subscription.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import {
  checkAbortSignal,
  checkDuration,
  MAX_DURATION_MS,
  rejectUnknownKeys,
} from '../options/option-checks.js'
import { fetchHolder, type Holder } from './holder.js'

/** The current leader. */
export interface CurrentLeader extends Holder {
  /** The fencing token of the leader's term. */
  readonly token: number
}

/** Options of `leader.observe()`. */
export interface ObserveOptions {
  /** Stops the iterator, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /**
   * The longest delay between polls, in milliseconds. With pub/sub, a resignation is seen immediately. Range:
   * 1 to 2^53−1.
   * @defaultValue 1 000
   */
  readonly pollInterval?: number | undefined
}

const OPTION_KEYS: ReadonlySet<string> = new Set<keyof ObserveOptions>(['signal', 'pollInterval'])
const DEFAULT_POLL_MS = 1_000
const STOPPED = Symbol('stopped')

/**
 * Fetches the leader and the token of the same term. @throws UnavailableError, WrongTypeError, ClosedError
 */
export async function fetchCurrentLeader(
  runtime: LockRuntime,
  target: Target,
): Promise<CurrentLeader | undefined> {
  for (let token = await fetchHighestToken(runtime, target); ;) {
    const holder = await fetchHolder(runtime, target)
    if (holder === undefined) return undefined
    const tokenAfter = await fetchHighestToken(runtime, target)
    // An election between the two reads would have raised the token.
    if (tokenAfter === token) return { ...holder, token }
    token = tokenAfter
  }
}

/** Validates the options and yields each change of leader. @throws TypeError or RangeError for bad options */
export function observeLeader(
  runtime: LockRuntime,
  target: Target,
  options: ObserveOptions = {},
): AsyncGenerator<CurrentLeader | undefined, void, undefined> {
  rejectUnknownKeys(options, OPTION_KEYS, 'observe options')
  const pollMs =
    checkDuration(options.pollInterval, 'pollInterval', { min: 1, max: MAX_DURATION_MS }) ?? DEFAULT_POLL_MS
  const signal = options.signal === undefined ? undefined : checkAbortSignal(options.signal)
  const observer = new LeaderObserver(runtime, target, pollMs)
  const changes = observer.changes(signal)
  const originalReturn = changes.return.bind(changes)
  // Override `return` to stop the observer: the generator's built-in `return` would wait for the next change
  // of leader.
  changes.return = (value) => {
    observer.stop()
    return originalReturn(value)
  }
  return changes
}

/** Reads the leader after each release message, and also polls, since elections are not published. */
class LeaderObserver {
  readonly #runtime: LockRuntime
  readonly #target: Target
  readonly #pollMs: number
  readonly #interrupt = new Interrupt()
  readonly #subscription: WakeupSubscription
  /** Whether a wake-up has arrived since the leader was last read. */
  #notified = false
  #wake: (() => void) | undefined

  constructor(runtime: LockRuntime, target: Target, pollMs: number) {
    this.#runtime = runtime
    this.#target = target
    this.#pollMs = pollMs
    this.#subscription = new WakeupSubscription({
      pubSub: runtime.commands.engine,
      displayName: target.displayName,
      topic: typeOf(target).topic(target),
      about: 'releases',
      onHint: () => {
        this.#notified = true
        this.#wake?.()
      },
    })
  }

  async *changes(
    signal: AbortSignal | undefined,
  ): AsyncGenerator<CurrentLeader | undefined, void, undefined> {
    const stopSignals = [this.#runtime.closingSignal, ...(signal === undefined ? [] : [signal])]
    const unsubscribe = new AbortController()
    for (const stopSignal of stopSignals) this.#stopOnAbort(stopSignal, unsubscribe.signal)
    let lastYielded: CurrentLeader | 'nothing-yielded' | undefined = 'nothing-yielded'
    const retryDelays = new RetryDelays()
    try {
      this.#subscription.subscribe()
      while (!this.#interrupt.fired) {
        const leader = await this.#readLeader()
        if (leader !== 'unknown' && !isSameLeader(leader, lastYielded)) {
          lastYielded = leader
          yield leader
        }
        if (leader !== undefined && leader !== 'unknown') retryDelays.restart()
        // Poll faster while there is no leader: an election is likely soon.
        await this.#sleep(leader === undefined ? Math.min(retryDelays.next(), this.#pollMs) : this.#pollMs)
      }
      if (this.#interrupt.reason !== STOPPED) throw this.#interrupt.reason
    } finally {
      unsubscribe.abort()
      this.#subscription.unsubscribe()
    }
  }

  /** Ends the iteration without an error. */
  stop(): void {
    this.#interrupt.fire(STOPPED)
  }

  #stopOnAbort(signal: AbortSignal, unsubscribe: AbortSignal): void {
    const onAbort = (): void => {
      this.#interrupt.fire(abortReason(signal))
    }
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true, signal: unsubscribe })
  }

  async #readLeader(): Promise<CurrentLeader | 'unknown' | undefined> {
    this.#notified = false
    try {
      return await fetchCurrentLeader(this.#runtime, this.#target)
    } catch (error) {
      if (error instanceof UnavailableError && !isRefusal(error)) return 'unknown'
      throw error
    }
  }

  async #sleep(ms: number): Promise<void> {
    if (this.#notified) return
    await sleep(this.#interrupt, {
      clock: this.#runtime.clock,
      ms,
      wakeable: (wake: (reason: 'notified') => void) => {
        this.#wake = () => {
          wake('notified')
        }
        return () => {
          this.#wake = undefined
        }
      },
    })
  }
}

function isSameLeader(
  leader: CurrentLeader | undefined,
  lastYielded: CurrentLeader | string | undefined,
): boolean {
  if (typeof lastYielded === 'string') return false
  return leader?.owner === lastYielded?.owner
}
