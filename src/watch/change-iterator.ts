import { ChangeBuffer } from './change-buffer.js'
import type { Change } from './change.js'

interface PendingNext {
  resolve(result: IteratorResult<Change, undefined>): void
  reject(reason: Error): void
}

/** How an iteration is over: at its end, or with a reason to reject with. */
export type EndState = { readonly reason: unknown } | 'done'

const DONE: IteratorResult<Change, undefined> = { done: true, value: undefined }

/** One iteration over the changes of a watch. It buffers from its start on. */
export class ChangeIterator implements AsyncIterableIterator<Change> {
  readonly #buffer: ChangeBuffer
  readonly #requests: PendingNext[] = []
  readonly #onWaitingChange: () => void
  readonly #onReturn: (iterator: ChangeIterator) => void
  #endState: EndState | undefined

  /** `onWaiting` is told when somebody begins or ends to wait; `onLeave` when the loop was left. */
  constructor(limit: number, hooks: { onWaitingChange(): void; onReturn(iterator: ChangeIterator): void }) {
    this.#buffer = new ChangeBuffer(limit)
    this.#onWaitingChange = () => {
      hooks.onWaitingChange()
    }
    this.#onReturn = (iterator) => {
      hooks.onReturn(iterator)
    }
  }

  /** Whether somebody waits for the next change. */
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

  /** Ends it for whoever waits or comes later; what was buffered is gone. */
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

  /** Rejects once; after that it is simply over. */
  #finish(request: PendingNext): void {
    const endState = this.#endState
    this.#endState = 'done'
    if (endState === undefined || endState === 'done') request.resolve(DONE)
    // The caller's own reason, whatever it is.
    else request.reject(endState.reason as Error)
  }
}
