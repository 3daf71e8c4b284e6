import { abortReason, isError } from '../util/errors.js'
import { diagnose } from '../diagnostics.js'
import { globEscape } from '../util/glob.js'
import { ClosedError, HoldfastError, UnavailableError } from '../errors.js'
import { withPrintableName } from '../identity.js'
import type { Lease } from '../lease/hold/lease.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import type { ExclusiveLock } from '../locks/lock.js'
import { createCallbacks, type Callbacks } from './callbacks.js'
import type { Change, WatchCallback, WatchErrorCallback, WatchEvent } from './change.js'
import { ChangeIterator, type EndState } from './change-iterator.js'
import type { Difference } from './compare.js'
import { Checkpoints } from './checkpoints.js'
import { KeyObserver, type Baseline } from './observer.js'
import { checkCallback, checkInterval, type ResolvedWatchOptions } from './watch-options.js'
import { sleepUnlessAborted } from '../lease/commands/sleep.js'

/**
 * `starting` the first look is under way; `waiting` another process holds the lock that this watch is under;
 * `notifications` the server tells of writes; `polling` it does not, or not of all; `ended`.
 */
export type WatchMode = 'starting' | 'waiting' | 'notifications' | 'polling' | 'ended'

/**
 * Watches data in Redis: any keys, whoever writes them. (What Redisson calls its watchdog is something else: the
 * renewal of locks.) It compares looks: what is told is how a key differs from the last look, so that a value that
 * changed twice in between is told once, and one that is the old one again, not at all.
 */
export interface Watch extends AsyncIterable<Change>, AsyncDisposable {
  /** Resolves when every key was looked at once: each later change is told. Under a lock also when another process holds it. @throws what ended the watch before that */
  readonly ready: Promise<void>
  /** How it learns of changes right now. */
  readonly mode: WatchMode
  /** Milliseconds between two looks; may be set at any time, at once. @throws TypeError or RangeError outside 10…2^53−1 */
  interval: number
  /** Adds a callback. @throws TypeError for an event that there is not */
  on(event: WatchEvent, callback: WatchCallback): this
  /** Adds a callback for errors. */
  on(event: 'error', callback: WatchErrorCallback): this
  /** Takes a callback away. */
  off(event: WatchEvent, callback: WatchCallback): this
  /** Takes a callback for errors away. */
  off(event: 'error', callback: WatchErrorCallback): this
  /** Ends the watch; iterations end. Resolves when no callback runs any more. Idempotent, never rejects. */
  close(): Promise<void>
  /** Buffers from now on; the first one of a watch without callbacks, from the watch's start. Leaving its loop ends such a watch. */
  [Symbol.asyncIterator](): AsyncIterableIterator<Change>
}

/** What to watch, with full keys. */
export interface WatchRequest {
  /** The keys as they were given, or the pattern. */
  readonly keys: string | readonly string[]
  readonly options: ResolvedWatchOptions
  /** The full name of the lock that it is under. */
  readonly lockName: string | undefined
}

const EVENTS: ReadonlySet<string> = new Set(['change', 'delete', 'expire', 'error'])
const INTERVALS_PER_CHECK = 10
const RETRY_MS = 1_000
const ignore = (): void => undefined
const runDirectly = (work: () => Promise<void>): Promise<void> => work()

/** How one observation tells of what it finds. */
interface DeliveryContext {
  readonly signal: AbortSignal
  run(work: () => Promise<void>): Promise<void>
  /** `atMs`: the wall clock when it was seen. */
  handled?(key: string, difference: Difference, atMs: number): Promise<void>
}

/** The watch behind the interface. */
export class DataWatch implements Watch {
  readonly ready: Promise<void>
  readonly #runtime: LockRuntime
  readonly #request: WatchRequest
  readonly #displayName: string
  readonly #callbacks: Callbacks
  readonly #iterators = new Set<ChangeIterator>()
  /** A watch that starts without callbacks buffers for its first iteration here, until that iteration begins. */
  #firstIterator: ChangeIterator | undefined
  readonly #endController = new AbortController()
  #endState: EndState | undefined
  #intervalMs: number
  #observer: KeyObserver | undefined
  #isReady = false
  #waiting = false
  #settleReady: { resolve(): void; reject(reason: unknown): void } = { resolve: ignore, reject: ignore }
  readonly #removeClosingHook: () => void
  readonly #running: Promise<void>

  constructor(runtime: LockRuntime, request: WatchRequest) {
    const { options, keys } = request
    this.#runtime = runtime
    this.#request = request
    this.#displayName =
      typeof keys === 'string' ? `pattern '${keys}'` : keys.map((key) => `'${key}'`).join(', ')
    this.#intervalMs = options.intervalMs
    this.#callbacks = createCallbacks(this.#displayName, options)
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject }
    })
    // Whoever does not ask is not to hear of it either.
    this.ready.catch(ignore)
    if (this.#callbacks.size === 0 && options.under === undefined)
      this.#firstIterator = this.#createIterator()
    this.#removeClosingHook = runtime.onClosing(() => {
      this.#end({ reason: new ClosedError() })
      return this.#callbacks.idle()
    })
    this.#endOnAbort(options.signal)
    this.#running = this.#start()
    this.close = this.close.bind(this)
  }

  get mode(): WatchMode {
    if (this.#endState !== undefined) return 'ended'
    if (this.#waiting) return 'waiting'
    return this.#isReady && this.#observer !== undefined ? this.#observer.mode : 'starting'
  }

  get interval(): number {
    return this.#intervalMs
  }

  set interval(ms: number) {
    this.#intervalMs = checkInterval(ms)
    this.#observer?.reschedule()
  }

  on(event: WatchEvent | 'error', callback: WatchCallback | WatchErrorCallback): this {
    this.#callbacks.add(checkEvent(event), checkCallback(callback, 'The callback'))
    this.#observer?.reschedule()
    return this
  }

  off(event: WatchEvent | 'error', callback: WatchCallback | WatchErrorCallback): this {
    this.#callbacks.remove(checkEvent(event), checkCallback(callback, 'The callback'))
    this.#observer?.reschedule()
    return this
  }

  async close(): Promise<void> {
    this.#end('done')
    // A callback that awaits this would wait for itself.
    if (this.#callbacks.size > 0 && (await this.#callbacks.isCalledFromCallback())) return
    await Promise.all([this.#callbacks.idle(), this.#running])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Change> {
    if (this.#request.options.under !== undefined)
      throw new TypeError('A watch under a lock has callbacks only: when they are done, a change is handled')
    const iterator = this.#firstIterator ?? this.#createIterator()
    this.#firstIterator = undefined
    if (this.#endState !== undefined) iterator.end(this.#endState)
    return iterator
  }

  #createIterator(): ChangeIterator {
    const iterator = new ChangeIterator(this.#request.options.buffer, {
      onWaitingChange: () => this.#observer?.reschedule(),
      onReturn: (returned) => {
        this.#iterators.delete(returned)
        if (this.#iterators.size === 0 && this.#callbacks.size === 0) this.#end('done')
      },
    })
    this.#iterators.add(iterator)
    return iterator
  }

  #endOnAbort(signal: AbortSignal | undefined): void {
    if (signal === undefined) return
    const onAbort = (): void => {
      this.#end({ reason: abortReason(signal) })
    }
    signal.addEventListener('abort', onAbort, { once: true })
    this.#endController.signal.addEventListener('abort', () => {
      signal.removeEventListener('abort', onAbort)
    })
    if (signal.aborted) onAbort()
  }

  #end(endState: EndState): void {
    if (this.#endState !== undefined) return
    this.#endState = endState
    this.#removeClosingHook()
    this.#observer?.stop()
    this.#callbacks.discardPending()
    const reason: unknown =
      endState === 'done' ? new DOMException('The watch was closed', 'AbortError') : endState.reason
    this.#endController.abort(reason)
    for (const iterator of this.#iterators) iterator.end(endState)
    this.#settleReady.reject(reason)
  }

  async #start(): Promise<void> {
    // The caller has this turn to add callbacks.
    await Promise.resolve()
    const { under } = this.#request.options
    try {
      if (under === undefined)
        await this.#observe({ signal: this.#endController.signal, run: runDirectly }, undefined)
      else while (this.#endState === undefined) await this.#campaign(under)
    } catch (error) {
      if (this.#endState !== undefined) return
      const reason = this.#toHoldfastError(error)
      this.#callbacks.report(reason, undefined)
      this.#end({ reason })
    }
  }

  /** Observes until the watch ends, or the reporting's signal aborts. */
  async #observe(
    context: DeliveryContext,
    baseline: Baseline | undefined,
    checkpoints?: Checkpoints,
  ): Promise<void> {
    if (this.#endState !== undefined || context.signal.aborted) return
    const observer = this.#createObserver(context, baseline, checkpoints)
    this.#observer = observer
    const stop = (): void => {
      observer.stop()
    }
    context.signal.addEventListener('abort', stop)
    try {
      await observer.run()
    } finally {
      context.signal.removeEventListener('abort', stop)
      this.#observer = undefined
    }
  }

  #createObserver(
    context: DeliveryContext,
    baseline: Baseline | undefined,
    checkpoints: Checkpoints | undefined,
  ): KeyObserver {
    const { keys, options } = this.#request
    const prefix = this.#runtime.commands.engine.keyPrefix
    const observer: KeyObserver = new KeyObserver(this.#runtime, {
      displayName: this.#displayName,
      keys: typeof keys === 'string' ? [] : keys.map((key) => prefix + key),
      pattern: typeof keys === 'string' ? globEscape(prefix) + keys : undefined,
      notifications: options.notifications,
      exactBytes: options.exactBytes,
      baseline,
      intervalMs: () => this.#intervalMs,
      keepAlive: () => this.#keepsAlive(),
      onDifference: (key, difference) => {
        this.#deliver(key.slice(prefix.length), { difference, context, key })
      },
      onReady: () => {
        if (checkpoints === undefined) this.#markReady()
        else
          this.#markReadyAfter(
            checkpoints.writeInitial(
              observer.observations(),
              baseline ?? { keys: new Map(), complete: false },
            ),
          )
      },
      onOutage: (error) => {
        this.#callbacks.report(this.#toHoldfastError(error), undefined)
      },
      onCheck: () => {
        if (checkpoints !== undefined && this.#isReady) this.#markReadyAfter(checkpoints.extendTtl())
      },
    })
    return observer
  }

  /** Notes that could not be written are told; the next holder of the lock then handles something once more. */
  #markReadyAfter(work: Promise<void>): void {
    work.then(
      () => {
        this.#markReady()
      },
      (error: unknown) => {
        this.#callbacks.report(error, undefined)
        this.#markReady()
      },
    )
  }

  #markReady(): void {
    this.#isReady = true
    this.#settleReady.resolve()
  }

  #deliver(
    name: string,
    { key, difference, context }: { key: string; difference: Difference; context: DeliveryContext },
  ): void {
    const { event, created, snapshot } = difference
    const gone = event !== 'change'
    const change: Change = Object.freeze({
      event,
      key: name,
      created,
      type: snapshot.type,
      ttl: gone ? 0 : snapshot.ttlMs < 0 ? Infinity : snapshot.ttlMs,
      sampled: !snapshot.exact,
      merged: 0,
      signal: context.signal,
    })
    for (const iterator of this.#iterators) iterator.push(change)
    if (this.#callbacks.size === 0 && context.handled === undefined) return
    const atMs = this.#runtime.clock.wall()
    const handled = (): Promise<void> => context.handled?.(key, difference, atMs) ?? Promise.resolve()
    this.#callbacks.push({ change, handled }, (work) => context.run(work))
  }

  /** Waits for the lock, and observes while it is held. */
  async #campaign(lock: ExclusiveLock): Promise<void> {
    const { signal } = this.#endController
    let lease: Lease | null
    try {
      lease = await lock.tryAcquire({ signal })
      if (lease === null) {
        this.#waiting = true
        this.#settleReady.resolve()
        lease = await lock.acquire({ signal })
      }
    } catch (error) {
      if (this.#endState !== undefined) return
      await this.#onAcquireFailed(error)
      return
    } finally {
      this.#waiting = false
    }
    try {
      await this.#observeAsHolder(lease)
    } finally {
      await this.#callbacks.idle()
      await lease.release()
    }
  }

  async #onAcquireFailed(error: unknown): Promise<void> {
    if (error instanceof HoldfastError && error.code === 'HOLDFAST_CLOSED') throw error
    this.#callbacks.report(error, undefined)
    await this.#pause(Math.max(this.#intervalMs, RETRY_MS))
  }

  async #observeAsHolder(lease: Lease): Promise<void> {
    const { lockName, keys } = this.#request
    const checkpoints = new Checkpoints(this.#runtime, {
      name: lockName ?? '',
      displayName: this.#displayName,
      pattern: typeof keys === 'string' ? keys : undefined,
      checkIntervalMs: () => this.#intervalMs * INTERVALS_PER_CHECK,
    })
    const context: DeliveryContext = {
      signal: AbortSignal.any([lease.signal, this.#endController.signal]),
      // A lost lease throws here, and the change is left to the next holder.
      run: (work) => lease.run(work),
      handled: async (key, { event, snapshot }, atMs) => {
        // Whoever holds the lock by now knows more.
        if (!lease.held) return
        await checkpoints.handled(key, event === 'change' ? snapshot : { ...snapshot, type: undefined }, atMs)
      },
    }
    const baseline = await this.#loadBaseline(checkpoints, lease)
    if (baseline === undefined) return
    await this.#observe(context, baseline, checkpoints)
    // What was not begun is left to the next holder.
    this.#callbacks.discardPending()
    if (this.#endState === undefined)
      diagnose(this.#displayName, 'watch-trouble', `The watch of ${this.#displayName} lost its lock`)
  }

  /** What was handled before; undefined: lock or watch ended meanwhile. */
  async #loadBaseline(checkpoints: Checkpoints, lease: Lease): Promise<Baseline | undefined> {
    for (let reported = false; this.#endState === undefined && lease.held; reported = true) {
      try {
        return await checkpoints.read()
      } catch (error) {
        if (!reported) this.#callbacks.report(error, undefined)
        await this.#pause(Math.min(this.#intervalMs, RETRY_MS))
      }
    }
    return undefined
  }

  #pause(ms: number): Promise<void> {
    const { clock } = this.#runtime
    return sleepUnlessAborted([this.#endController.signal], { clock, ms, keepAlive: this.#keepsAlive() })
  }

  #keepsAlive(): boolean {
    for (const iterator of this.#iterators) if (iterator.waiting) return true
    return this.#request.options.keepAlive && (this.#callbacks.size > 0 || !this.#isReady)
  }

  #toHoldfastError(error: unknown): Error {
    if (error instanceof HoldfastError) return error
    const reason = isError(error) ? error.message : String(error)
    const details = { outcome: 'not-applied', cause: error } as const
    const message = withPrintableName(`The watch of ${this.#displayName}: ${reason}`, this.#displayName)
    return new UnavailableError(message, undefined, details)
  }
}

function checkEvent(event: unknown): WatchEvent | 'error' {
  if (typeof event === 'string' && EVENTS.has(event)) return event as WatchEvent | 'error'
  throw new TypeError(`There is no event ${String(event)}; there are ${[...EVENTS].join(', ')}`)
}
