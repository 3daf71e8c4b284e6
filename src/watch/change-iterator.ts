import { ChangeBuffer } from './change-buffer.js'
import type { Change } from './change.js'

interface PendingNext {
  resolve(result: IteratorResult<Change, undefined>): void
  reject(reason: Error): void
}

/** How a watch or an iterator ended: normally, or with a reason to reject with. */
export type EndState = { readonly reason: unknown } | 'done'

const DONE: IteratorResult<Change, undefined> = { done: true, value: undefined }

/** An async iterator over the changes of a watch. It buffers changes from the moment it is created. */
export class ChangeIterator implements AsyncIterableIterator<Change> {
  readonly #buffer: ChangeBuffer
  readonly #requests: PendingNext[] = []
  readonly #onWaitingChange: () => void
  readonly #onReturn: (iterator: ChangeIterator) => void
  #endState: EndState | undefined

  /**
   * `onWaitingChange` is called when a `next()` call starts or stops waiting, `onReturn` when the loop is
   * left.
   */
  constructor(limit: number, hooks: { onWaitingChange(): void; onReturn(iterator: ChangeIterator): void }) {
    this.#buffer = new ChangeBuffer(limit)
    this.#onWaitingChange = () => {
      hooks.onWaitingChange()
    }
    this.#onReturn = (iterator) => {
      hooks.onReturn(iterator)
    }
  }

  /** Whether a `next()` call is waiting for a change. */
  get waiting(): boolean {
    return this.#requests.length > 0
  }

  push(change: Change): void {
    const request = this.#requests.shift()
    if (request === undefined) {
      this.#buffer.push({ change })
      return
    }
    request.resolve({ done: false, value: change })
    this.#onWaitingChange()
  }

  /** Ends the iteration for pending and future `next()` calls, and discards buffered changes. */
  end(endState: EndState): void {
    this.#endState ??= endState
    this.#buffer.clear()
    const [first, ...rest] = this.#requests.splice(0)
    if (first !== undefined) this.#finish(first)
    for (const request of rest) request.resolve(DONE)
  }

  next(): Promise<IteratorResult<Change, undefined>> {
    const pending = this.#buffer.take()
    if (pending !== undefined) return Promise.resolve({ done: false, value: pending.change })
    return new Promise((resolve, reject) => {
      const request = { resolve, reject }
      if (this.#endState !== undefined) {
        this.#finish(request)
        return
      }
      this.#requests.push(request)
      this.#onWaitingChange()
    })
  }

  return(): Promise<IteratorResult<Change, undefined>> {
    this.end('done')
    this.#onReturn(this)
    return Promise.resolve(DONE)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /** Settles a `next()` call after the end. Only the first such call rejects; later ones return `done`. */
  #finish(request: PendingNext): void {
    const endState = this.#endState
    this.#endState = 'done'
    if (endState === undefined || endState === 'done') request.resolve(DONE)
    // An abort reason is passed on unchanged, even if it is not an Error.
    else request.reject(endState.reason as Error)
  }
}
