/** Receives the reason why a call was interrupted. */
export type InterruptListener = (reason: unknown) => void

/** Ends the waiting of one call, once: its caller aborts, or the `Holdfast` is closed. */
export class Interrupt {
  #fired = false
  #reason: unknown = undefined
  #listener: InterruptListener | undefined = undefined
  /** Additional listeners. There is nearly always just one, so the set is created lazily. */
  #others: Set<InterruptListener> | undefined = undefined

  /** Whether the call was ended. */
  get fired(): boolean {
    return this.#fired
  }

  /** What the call rejects with. */
  get reason(): unknown {
    return this.#reason
  }

  /** Ends the call; only the first reason counts. */
  fire(reason: unknown): void {
    if (this.#fired) return
    this.#fired = true
    this.#reason = reason
    const listeners = [this.#listener, ...(this.#others ?? [])]
    this.#listener = undefined
    this.#others = undefined
    for (const listener of listeners) listener?.(reason)
  }

  /** Adds a listener, or calls it at once if the interrupt has already fired. */
  listen(listener: InterruptListener): void {
    if (this.#fired) listener(this.#reason)
    else if (this.#listener === undefined) this.#listener = listener
    else (this.#others ??= new Set()).add(listener)
  }

  /** Removes a listener. */
  unlisten(listener: InterruptListener): void {
    if (this.#listener === listener) this.#listener = undefined
    else this.#others?.delete(listener)
  }
}
