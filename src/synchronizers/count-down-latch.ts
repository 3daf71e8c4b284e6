import { WaitTimeoutError } from '../errors.ts'
import { publishGranted, publishTimeout, reportIfPublishRefused } from '../lease/commands/call-events.ts'
import { checkCallMayStart, runCall } from '../lease/commands/run-call.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { checkInteger } from '../options/option-checks.ts'
import { resolveWaitOptions, type WaitOptions } from '../options/options.ts'
import { LatchQueue, LatchCall } from '../lease/waiting/latch-queue.ts'
import { queryTarget, requestChange, newRequest, type RequestTarget } from '../lease/commands/request.ts'
import { resolveTtlMs, type TrySetOptions } from './call-arguments.ts'
import { printAs } from '../util/print-as.ts'
import { checkArguments, checkNoExtraArgument } from '../options/extra-arguments.ts'

/**
 * A shared counter that releases all waiters when it reaches zero, compatible with Redisson's
 * `RCountDownLatch`.
 *
 * A latch is *open* if it was never set, was set or counted down to zero, or was deleted. These states are
 * indistinguishable, and an open latch can be set again.
 * @category Limit or await other work
 */
export interface CountDownLatch {
  /** The name that was passed to the factory method, without any prefix. */
  readonly name: string
  /**
   * Sets the count if the latch is open, and resolves to true if it did. Setting a count of 0 leaves the
   * latch open. The result is false if the latch already has a count, which a crashed process may have left
   * behind. If `ttl` is given, the count expires after that many milliseconds, and the calls
   * that are waiting then reject with `LatchExpiredError`.
   *
   * If the call rejects with `outcome: 'unknown'`, retry it. The count may have been set, and is not undone
   * because other processes may rely on it.
   * @throws RangeError unless `count` is an integer from 0 to 2^53−1
   * @throws UnavailableError, WrongTypeError, ClosedError
   * @example
   * ```ts
   * await holdfast.countDownLatch('latch:import:42').trySetCount(3, { ttl: 600_000 })
   * ```
   */
  trySetCount(count: number, options?: TrySetOptions): Promise<boolean>
  /**
   * Decrements the count and resolves to the remaining count. An open latch stays open.
   *
   * Each call is counted at most once. A call that rejects with `outcome: 'unknown'` is undone in the
   * background, unless it opened the latch or the latch has been set again.
   * @throws UnavailableError, WrongTypeError, ClosedError
   * @example
   * ```ts
   * await doWork()
   * await holdfast.countDownLatch('latch:import:42').countDown()
   * ```
   */
  countDown(): Promise<number>
  /**
   * Returns the remaining count, or 0 if the latch is open.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  getCount(): Promise<number>
  /**
   * Waits until the latch is open. By default there is no time limit.
   * @throws WaitTimeoutError if `waitTime` (in milliseconds) elapses first
   * @throws LatchExpiredError if the latch's `ttl` runs out, or the store loses the latch, during the wait
   * @throws UnavailableError, WrongTypeError, ClosedError, or the reason of an aborted `signal`
   * @example
   * ```ts
   * await holdfast.countDownLatch('latch:import:42').wait({ waitTime: 60_000 })
   * ```
   */
  wait(options?: WaitOptions): Promise<void>
  /**
   * Resolves to whether the latch is open, or opens within `waitTime` (in milliseconds, by default 0).
   * @throws LatchExpiredError if the latch's `ttl` runs out, or the store loses the latch, during the wait
   * @throws UnavailableError, WrongTypeError, ClosedError, or the reason of an aborted `signal`
   * @example
   * ```ts
   * if (await holdfast.countDownLatch('latch:import:42').tryWait()) await buildReport()
   * ```
   */
  tryWait(options?: WaitOptions): Promise<boolean>
  /**
   * Deletes the latch, which releases all waiters, including Redisson's. Resolves to whether it existed. If
   * the call rejects with `outcome: 'unknown'`, the latch may have been deleted; retry it.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  delete(): Promise<boolean>
}

/** Implements `CountDownLatch`. Creating one does no I/O and registers nothing. */
export class CountDownLatchImpl implements CountDownLatch {
  readonly #runtime: LockRuntime
  readonly #requestTarget: RequestTarget

  constructor(runtime: LockRuntime, target: { readonly name: string; readonly displayName: string }) {
    this.#runtime = runtime
    this.#requestTarget = { noun: 'Latch', ...target }
    // Bind `countDown`, because it is often passed as a callback that runs when a task completes.
    this.countDown = this.countDown.bind(this)
  }

  get name(): string {
    return this.#requestTarget.displayName
  }

  async trySetCount(count: number, options?: TrySetOptions, extraArgument?: unknown): Promise<boolean> {
    checkNoExtraArgument('trySetCount', extraArgument)
    const checkedCount = checkInteger(count, 'count', 0)
    const ttlMs = resolveTtlMs('trySetCount', options)
    const request = newRequest(this.#runtime, this.#requestTarget)
    const operation = { op: 'latch.set', ...request, count: checkedCount, ttlMs } as const
    const { outcome } = await requestChange(this.#runtime, this.#requestTarget, { operation })
    this.#reportIfPublishFailed(outcome)
    return outcome !== 'kept'
  }

  async countDown(): Promise<number> {
    const operation = { op: 'latch.countDown', ...newRequest(this.#runtime, this.#requestTarget) } as const
    const reply = await requestChange(this.#runtime, this.#requestTarget, { operation })
    this.#reportIfPublishFailed(reply.outcome)
    return reply.outcome === 'counted' ? reply.left : 0
  }

  async getCount(): Promise<number> {
    const operation = { op: 'latch.inspect', name: this.#requestTarget.name } as const
    const reply = await queryTarget(this.#runtime, this.#requestTarget, { operation })
    return reply.outcome === 'counted' ? Math.max(reply.count, 0) : 0
  }

  async wait(options?: WaitOptions, extraArgument?: unknown): Promise<void> {
    checkArguments('wait', options, extraArgument)
    const waiter = this.#createWaiter(options, false)
    if (await this.#wait(waiter)) return
    const { waitTimeMs } = waiter.options
    const remainingText = waiter.count === undefined ? '' : `, with ${String(waiter.count)} to go,`
    throw new WaitTimeoutError(this.name, waitTimeMs, {
      problem: `Latch '${this.name}' is still closed${remainingText}`,
    })
  }

  async tryWait(options?: WaitOptions, extraArgument?: unknown): Promise<boolean> {
    checkArguments('tryWait', options, extraArgument)
    return this.#wait(this.#createWaiter(options, true))
  }

  async delete(): Promise<boolean> {
    const operation = { op: 'latch.delete', ...newRequest(this.#runtime, this.#requestTarget) } as const
    const { outcome } = await requestChange(this.#runtime, this.#requestTarget, { operation })
    this.#reportIfPublishFailed(outcome)
    return outcome !== 'missing'
  }

  #createWaiter(options: WaitOptions | undefined, isTryCall: boolean): LatchCall {
    const { settings, clock } = this.#runtime
    const waitOptions = resolveWaitOptions(options, settings, isTryCall)
    checkCallMayStart(this.#runtime, { displayName: this.name, options: waitOptions })
    return new LatchCall(this.name, waitOptions, { clock })
  }

  #wait(waiter: LatchCall): Promise<boolean> {
    const runtime = this.#runtime
    return runCall(runtime, waiter, async () => {
      const isOpen = await this.#getWaiterQueue().wait(waiter)
      if (waiter.fired) throw waiter.reason
      if (isOpen) publishGranted(runtime, waiter, { owner: '', holdCount: 0 })
      else publishTimeout(runtime, waiter)
      return isOpen
    })
  }

  #getWaiterQueue(): LatchQueue {
    const runtime = this.#runtime
    const subject = this.#requestTarget
    return runtime.sharedQueue(
      `latch ${subject.name}`,
      (onEmpty) => new LatchQueue(runtime, subject, onEmpty),
    )
  }

  #reportIfPublishFailed(outcome: string): void {
    reportIfPublishRefused(this.name, 'the count', outcome)
  }
}

printAs(CountDownLatchImpl.prototype, 'CountDownLatch', ({ name }) => ({ name }))
