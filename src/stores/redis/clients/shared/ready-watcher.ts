import { defer } from '../../../../util/defer.js'

/** Starts listening to a client for changes of its state; returns how to stop. */
export type AttachListener = (changed: () => void) => () => void

/**
 * Calls back those who wait for a client to leave the state `waiting`. However many wait, the client
 * gets one listener per event, and none while nobody waits.
 */
export class ReadyWatcher {
  readonly #isSettled: () => boolean
  readonly #attach: AttachListener
  readonly #waiting = new Set<{ readonly listener: () => void }>()
  #detach: (() => void) | undefined

  /** `isOver` says whether the state has left `waiting`. */
  constructor(isSettled: () => boolean, attach: AttachListener) {
    this.#isSettled = isSettled
    this.#attach = attach
  }

  /** Calls back once; returns a function that withdraws the listener. */
  add(listener: () => void): () => void {
    const entry = { listener }
    this.#waiting.add(entry)
    this.#detach ??= this.#attach(this.check)
    // The state may have changed before anybody listened.
    defer(this.check)
    return () => {
      this.#waiting.delete(entry)
      this.#stopIfIdle()
    }
  }

  /** Looks at the state now. */
  readonly check = (): void => {
    if (!this.#isSettled()) return
    const all = [...this.#waiting]
    this.#waiting.clear()
    this.#stopIfIdle()
    for (const { listener } of all) listener()
  }

  #stopIfIdle(): void {
    if (this.#waiting.size > 0) return
    this.#detach?.()
    this.#detach = undefined
  }
}

/** Resolves when `isOver` says so, which is asked after each of these events of a client. */
export function untilState<E>(
  client: Record<'on' | 'off', (event: E, listener: () => void) => unknown>,
  events: readonly E[],
  isSettled: () => boolean,
): Promise<void> {
  const watcher = new ReadyWatcher(isSettled, (changed) => {
    for (const event of events) client.on(event, changed)
    return () => {
      for (const event of events) client.off(event, changed)
    }
  })
  return new Promise((resolve) => watcher.add(resolve))
}
