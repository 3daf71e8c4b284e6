import { diagnose, warn } from '../diagnostics.js'
import { printable } from '../identity.js'
import { isError } from '../util/errors.js'
import { awaitingFunctionNames } from '../lease/acquire/awaiting.js'
import { returnFrame, takeFrame, type HolderFrame } from '../lease/hold/holder-frame.js'
import { ChangeBuffer, type PendingChange } from './change-buffer.js'
import type { Change, WatchCallback, WatchErrorCallback, WatchEvent } from './change.js'
import type { ResolvedWatchOptions } from './watch-options.js'

type CallbackRunner = (work: () => Promise<void>) => Promise<void>

/**
 * The callbacks of a watch. All for one change are started in order and awaited together; the next change of the
 * same key waits for them, those of other keys do not.
 */
export class Callbacks {
  readonly #displayName: string
  readonly #buffer: ChangeBuffer
  readonly #byEvent: Readonly<Record<WatchEvent, WatchCallback[]>> = { change: [], delete: [], expire: [] }
  readonly #errorCallbacks: WatchErrorCallback[] = []
  readonly #busyKeys = new Set<string>()
  readonly #frames = new Set<HolderFrame>()
  #idleWaiters: (() => void)[] = []
  #warned = false

  constructor(displayName: string, limit: number) {
    this.#displayName = displayName
    this.#buffer = new ChangeBuffer(limit)
  }

  /** How many there are, those for errors not counted. */
  get size(): number {
    return this.#byEvent.change.length + this.#byEvent.delete.length + this.#byEvent.expire.length
  }

  add(event: WatchEvent | 'error', callback: WatchCallback | WatchErrorCallback): void {
    this.#listFor(event).push(callback)
  }

  remove(event: WatchEvent | 'error', callback: WatchCallback | WatchErrorCallback): void {
    const list = this.#listFor(event)
    const index = list.lastIndexOf(callback)
    if (index >= 0) list.splice(index, 1)
  }

  /** Calls those for this change now, or when the key's earlier ones are done. `run` calls them in a surrounding. */
  push(pending: PendingChange, run: CallbackRunner): void {
    const { key } = pending.change
    this.#buffer.push(pending)
    if (this.#busyKeys.has(key)) return
    this.#busyKeys.add(key)
    void this.#drain(key, run)
  }

  /** Forgets the changes for which no callback was called yet. */
  discardPending(): void {
    this.#buffer.clear()
  }

  /** Whether one of the callbacks that run awaits the calling async function. */
  async isCalledFromCallback(): Promise<boolean> {
    const awaiting = await awaitingFunctionNames()
    return [...this.#frames].some(({ name }) => awaiting.has(name))
  }

  /** Resolves when no callback runs. */
  idle(): Promise<void> {
    if (this.#busyKeys.size === 0) return Promise.resolve()
    return new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  /** Tells of an error; never throws. */
  report(error: unknown, change: Change | undefined): void {
    const reason = isError(error) ? error.message : String(error)
    const what = change === undefined ? 'cannot look' : `a callback for '${printable(change.key)}' failed`
    const message = `The watch of ${this.#displayName}: ${what}: ${reason}`
    diagnose(this.#displayName, change === undefined ? 'watch-trouble' : 'watch-callback', message)
    if (this.#errorCallbacks.length === 0) this.#warnOnce(message)
    for (const callback of [...this.#errorCallbacks]) {
      Promise.resolve()
        .then(() => callback(error, change))
        .catch((callbackError: unknown) => {
          this.#warnOnce(`The watch of ${this.#displayName}: onError itself failed: ${String(callbackError)}`)
        })
    }
  }

  async #drain(key: string, run: CallbackRunner): Promise<void> {
    for (let pending = this.#buffer.take(key); pending !== undefined; pending = this.#buffer.take(key)) {
      const { change, handled } = pending
      try {
        await run(() => this.#call(change))
        await handled?.()
      } catch (error) {
        this.report(error, change)
      }
    }
    this.#busyKeys.delete(key)
    if (this.#busyKeys.size > 0) return
    const waiting = this.#idleWaiters
    this.#idleWaiters = []
    for (const resolve of waiting) resolve()
  }

  async #call(change: Change): Promise<void> {
    const callIsolated = async (callback: WatchCallback): Promise<void> => {
      const frame = takeFrame()
      this.#frames.add(frame)
      try {
        await frame.wait(
          () => callback(change),
          () => {
            this.#frames.delete(frame)
            returnFrame(frame)
          },
        )
      } catch (error) {
        this.report(error, change)
      }
    }
    await Promise.all([...this.#byEvent[change.event]].map(callIsolated))
  }

  #listFor(event: WatchEvent | 'error'): (WatchCallback | WatchErrorCallback)[] {
    // Callbacks are called with what belongs to their event; the lists differ by that only.
    return event === 'error' ? this.#errorCallbacks : this.#byEvent[event]
  }

  #warnOnce(message: string): void {
    if (this.#warned) return
    this.#warned = true
    warn('HOLDFAST_WATCH', message, this.#displayName)
  }
}

/** The callbacks that were given with the options. */
export function createCallbacks(displayName: string, options: ResolvedWatchOptions): Callbacks {
  const callbacks = new Callbacks(displayName, options.buffer)
  for (const callback of options.onChange) callbacks.add('change', callback)
  for (const callback of options.onDelete) callbacks.add('delete', callback)
  for (const callback of options.onExpire) callbacks.add('expire', callback)
  for (const callback of options.onError) callbacks.add('error', callback)
  return callbacks
}
