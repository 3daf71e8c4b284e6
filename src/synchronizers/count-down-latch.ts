import { WaitTimeoutError } from '../errors.js'
import { publishGranted, publishTimeout, reportIfUnannounced } from '../lease/commands/call-events.js'
import { admit, runCall } from '../lease/commands/run-call.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { checkInteger } from '../options/option-checks.js'
import { resolveWaitOptions, type WaitOptions } from '../options/options.js'
import { LatchQueue, LatchCall } from '../lease/waiting/latch-queue.js'
import {
  queryTarget,
  requestChange,
  newRequest,
  type RequestIdentity,
  type Send,
  type RequestTarget,
} from '../lease/commands/request.js'
import { resolveTtlMs, type TrySetOptions } from './call-arguments.js'

/**
 * A counter that releases all waiters at zero, on the same key as Redisson's `RCountDownLatch`. A latch that
 * was never set, set to zero, counted down to zero or deleted is open and can be set: Redis stores these
 * states alike.
 */
export interface CountDownLatch {
  /** The name, as it was given. */
  readonly name: string
  /**
   * Sets the count if the latch is open, and resolves to whether it did; 0 leaves it open. After
   * `outcome: 'unknown'`, retry: the count may be set, and is not undone because others may rely on it. False
   * also means a count exists, in use or left by a dead process. With `ttl` the count expires, which opens
   * the latch for remaining waiters.
   * @throws UnavailableError, WrongTypeError, ClosedError; RangeError outside 0…2^53−1
   */
  trySetCount(count: number, options?: TrySetOptions): Promise<boolean>
  /**
   * Counts down by one and resolves to what is left; an open latch stays open. Counted at most once: a call
   * that rejects with `outcome: 'unknown'` is undone in the background, unless it opened the latch or the
   * next round began.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  countDown(): Promise<number>
  /** The remaining count; 0 if the latch is open. @throws UnavailableError, WrongTypeError, ClosedError */
  getCount(): Promise<number>
  /**
   * Waits until the latch is open, by default until `signal` aborts.
   * @throws WaitTimeoutError when `waitTime` is over, UnavailableError, WrongTypeError, ClosedError, or the
   * signal's reason
   */
  wait(options?: WaitOptions): Promise<void>
  /**
   * Whether the latch is open, or opens within `waitTime`.
   * @throws UnavailableError, WrongTypeError, ClosedError, or the signal's reason
   */
  tryWait(options?: WaitOptions): Promise<boolean>
  /**
   * Deletes the latch and releases all waiters, including Java's; resolves to whether it existed. After
   * `outcome: 'unknown'` it may be deleted: retry.
   * @throws UnavailableError, WrongTypeError, ClosedError
   */
  delete(): Promise<boolean>
}

/** Implements `CountDownLatch`. Cheap: no I/O and no registration until used. */
export class CountDownLatchImpl implements CountDownLatch {
  readonly #runtime: LockRuntime
  readonly #subject: RequestTarget

  constructor(runtime: LockRuntime, target: { readonly name: string; readonly displayName: string }) {
    this.#runtime = runtime
    this.#subject = { noun: 'Latch', ...target }
    // Bound because it is often passed as a completion callback.
    this.countDown = this.countDown.bind(this)
  }

  get name(): string {
    return this.#subject.displayName
  }

  async trySetCount(count: number, options?: TrySetOptions): Promise<boolean> {
    const whole = checkInteger(count, 'count', 0)
    const ttlMs = resolveTtlMs('trySetCount', options)
    const on = newRequest(this.#runtime, this.#subject)
    const { outcome } = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'latch.set', ...on, count: whole, ttlMs }, delivery, terms),
    )
    this.#reportIfUnpublished(outcome)
    return outcome !== 'kept'
  }

  async countDown(): Promise<number> {
    const on = newRequest(this.#runtime, this.#subject)
    const reply = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'latch.countDown', ...on }, delivery, terms),
    )
    this.#reportIfUnpublished(reply.outcome)
    return reply.outcome === 'counted' ? reply.left : 0
  }

  async getCount(): Promise<number> {
    const { commands } = this.#runtime
    const { name } = this.#subject
    const reply = await queryTarget(this.#runtime, this.#subject, (delivery, terms) =>
      commands.send({ op: 'latch.inspect', name }, delivery, terms),
    )
    return reply.outcome === 'counted' ? Math.max(reply.count, 0) : 0
  }

  async wait(options?: WaitOptions): Promise<void> {
    const waiter = this.#newWaiter(options, false)
    if (await this.#wait(waiter)) return
    const { waitTimeMs } = waiter.options
    const left = waiter.count === undefined ? '' : `: ${String(waiter.count)} to go,`
    throw new WaitTimeoutError(this.name, waitTimeMs, `Latch '${this.name}' is still shut${left}`)
  }

  async tryWait(options?: WaitOptions): Promise<boolean> {
    return this.#wait(this.#newWaiter(options, true))
  }

  async delete(): Promise<boolean> {
    const on = newRequest(this.#runtime, this.#subject)
    const { outcome } = await this.#change(on, (delivery, terms) =>
      this.#runtime.commands.send({ op: 'latch.delete', ...on }, delivery, terms),
    )
    this.#reportIfUnpublished(outcome)
    return outcome !== 'missing'
  }

  #newWaiter(options: WaitOptions | undefined, trying: boolean): LatchCall {
    const { settings, clock } = this.#runtime
    const resolved = resolveWaitOptions(options, settings, trying)
    admit(this.#runtime, { displayName: this.name, options: resolved })
    return new LatchCall(this.name, resolved, { clock })
  }

  #wait(waiter: LatchCall): Promise<boolean> {
    const runtime = this.#runtime
    return runCall(runtime, waiter, async () => {
      const open = await this.#queue().wait(waiter)
      if (waiter.fired) throw waiter.reason
      if (open) publishGranted(runtime, waiter, { owner: '', holdCount: 0 })
      else publishTimeout(runtime, waiter)
      return open
    })
  }

  #queue(): LatchQueue {
    const runtime = this.#runtime
    const { name } = this.#subject
    return runtime.sharedQueue(`latch ${name}`, (onEmpty) => {
      const topic = { family: 'latch', name } as const
      const read: ReadCount = (delivery, terms) =>
        runtime.commands.send({ op: 'latch.inspect', name }, delivery, terms)
      return new LatchQueue(runtime, { subject: this.#subject, topic, readCount: read, onEmpty })
    })
  }

  #change<R extends { readonly outcome: string }>(
    on: RequestIdentity,
    send: Send<R>,
  ): Promise<Exclude<R, { readonly outcome: 'foreign' | 'dead' }>> {
    return requestChange(this.#runtime, this.#subject, {
      send,
      undo: (delivery, terms) => this.#runtime.commands.send({ op: 'latch.cancel', ...on }, delivery, terms),
    })
  }

  #reportIfUnpublished(outcome: string): void {
    reportIfUnannounced(this.name, 'the count', outcome)
  }
}

type ReadCount = ConstructorParameters<typeof LatchQueue>[1]['readCount']
