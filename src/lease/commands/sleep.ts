import type { Clock, Timer } from '../../util/clock.ts'
import { listenForAbort } from '../../util/signals.ts'
import { setReplyTimer } from '../../util/timeouts.ts'
import { Interrupt } from './interrupt.ts'

/** How long to sleep, and how to be woken early. */
export interface SleepOptions<WakeValue> {
  readonly clock: Clock
  /** `Infinity` means sleep until woken. */
  readonly ms: number
  /** Whether the timer keeps the process alive. @defaultValue true */
  readonly keepAlive?: boolean
  /** Whether the sleeper needs a reply that is on its way. After a stall, it then gets time to read it. */
  readonly awaitsReply?: boolean
  /**
   * Receives the function that wakes the sleeper. Returns a cleanup function, called as soon as the sleep
   * ends.
   */
  readonly wakeable?: (wake: (result: WakeValue) => void) => () => void
}

/**
 * Sleeps on behalf of a call. Resolves to the value passed to `wake`, to `timeout` when the time is up, or to
 * `interrupted` when the call is interrupted.
 */
export function sleep<WakeValue = never>(
  call: Interrupt,
  { clock, ms, keepAlive = true, awaitsReply = false, wakeable }: SleepOptions<WakeValue>,
): Promise<WakeValue | 'timeout' | 'interrupted'> {
  return new Promise((resolve) => {
    let timer: Timer | undefined = undefined
    let cleanUp: (() => void) | undefined = undefined
    const settle = (result: WakeValue | 'timeout' | 'interrupted'): void => {
      timer?.cancel()
      call.unlisten(onInterrupt)
      cleanUp?.()
      resolve(result)
    }
    const onInterrupt = (): void => {
      settle('interrupted')
    }
    const onTimeout = (): void => {
      settle('timeout')
    }
    if (ms !== Infinity)
      timer = awaitsReply
        ? setReplyTimer(onTimeout, Math.max(0, ms), { clock, keepAlive })
        : clock.setTimer(onTimeout, Math.max(0, ms), keepAlive)
    cleanUp = wakeable?.(settle)
    call.listen(onInterrupt)
  })
}

/**
 * Sleeps like {@link sleep}, but ends early when any of the signals aborts. Used by code that does not belong
 * to a `Call`.
 */
export async function sleepUnlessAborted(
  signals: readonly (AbortSignal | undefined)[],
  options: SleepOptions<never>,
): Promise<void> {
  if (signals.some((signal) => signal?.aborted === true)) return
  const interrupt = new Interrupt()
  const onAbort = (): void => interrupt.fire(undefined)
  const stopFunctions = signals.map((signal) => signal && listenForAbort(signal, onAbort))
  await sleep(interrupt, options)
  for (const stop of stopFunctions) stop?.()
}

/** The sleeping calls of one queue, in the order in which they started to sleep. */
export class Sleepers<C extends Interrupt, WakeValue> {
  readonly #clock: Clock
  readonly #onAwake: ((call: C) => void) | undefined
  readonly #wakeFunctionByCall = new Map<C, (result: WakeValue) => void>()

  /** `onAwake` is called synchronously whenever a sleep ends, for any reason. */
  constructor(clock: Clock, onAwake?: (call: C) => void) {
    this.#clock = clock
    this.#onAwake = onAwake
  }

  /** The number of sleeping calls. */
  get size(): number {
    return this.#wakeFunctionByCall.size
  }

  /** Whether this call is sleeping. */
  has(call: C): boolean {
    return this.#wakeFunctionByCall.has(call)
  }

  /** Puts a call to {@link sleep} until it is woken, for at most `ms`. */
  sleep(call: C, ms: number, awaitsReply = false): Promise<WakeValue | 'timeout' | 'interrupted'> {
    return sleep<WakeValue>(call, {
      clock: this.#clock,
      ms,
      awaitsReply,
      wakeable: (wake) => {
        this.#wakeFunctionByCall.set(call, wake)
        return () => {
          this.#wakeFunctionByCall.delete(call)
          this.#onAwake?.(call)
        }
      },
    })
  }

  /** Wakes a call if it is sleeping. */
  wake(call: C, result: WakeValue): void {
    this.#wakeFunctionByCall.get(call)?.(result)
  }

  /** Wakes all sleeping calls, or only those that match `predicate`. */
  wakeAll(result: WakeValue, predicate: (call: C) => boolean = () => true): void {
    for (const call of this) if (predicate(call)) this.wake(call, result)
  }

  [Symbol.iterator](): Iterator<C> {
    return this.#wakeFunctionByCall.keys()
  }
}
