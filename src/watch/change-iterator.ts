import { ChangeBuffer } from './change-buffer.ts'
import type { Change } from './change.ts'

interface PendingNextCall {
  resolve(result: IteratorResult<Change, undefined>): void
  reject(reason: Error): void
}

interface IteratorHooks {
  onWaitingChange(): void
  onReturn(iterator: ChangeIterator): void
}

/** How a watch or an iterator ended: normally, or with a reason to reject with. */
export type EndState = { readonly reason: unknown } | 'done'

const DONE_RESULT: IteratorResult<Change, undefined> = { done: true, value: undefined }

/** An async iterator over the changes of a watch. It buffers changes from the moment it is created. */
export class ChangeIterator implements AsyncIterableIterator<Change> {
  readonly #buffer: ChangeBuffer
  readonly #pendingNextCalls: PendingNextCall[] = []
  readonly #hooks: IteratorHooks
  #endState: EndState | undefined

  /**
   * Creates an iterator that buffers up to `bufferLimit` changes. The `onWaitingChange` hook is called when a
   * `next()` call starts or stops waiting. The `onReturn` hook is called when the `for await` loop exits.
   */
  constructor(bufferLimit: number, hooks: IteratorHooks) {
    this.#buffer = new ChangeBuffer(bufferLimit)
    this.#hooks = hooks
  }

  /** Whether a `next()` call is waiting for a change. */
  get waiting(): boolean {
    return this.#pendingNextCalls.length > 0
  }

  get isFull(): boolean {
    return this.#buffer.isFull
  }

  push(change: Change): void {
    const nextCall = this.#pendingNextCalls.shift()
    if (nextCall === undefined) {
      this.#buffer.push({ change })
      return
    }
    nextCall.resolve({ done: false, value: change })
    this.#hooks.onWaitingChange()
  }

  /** Ends the iteration for pending and future `next()` calls, and discards buffered changes. */
  end(endState: EndState): void {
    this.#endState ??= endState
    this.#buffer.clear()
    const [firstRequest, ...otherRequests] = this.#pendingNextCalls.splice(0)
    if (firstRequest !== undefined) this.#settleAfterEnd(firstRequest)
    for (const nextCall of otherRequests) nextCall.resolve(DONE_RESULT)
  }

  next(): Promise<IteratorResult<Change, undefined>> {
    const bufferedChange = this.#buffer.take()
    if (bufferedChange !== undefined) return Promise.resolve({ done: false, value: bufferedChange.change })
    return new Promise((resolve, reject) => {
      const nextCall = { resolve, reject }
      if (this.#endState !== undefined) {
        this.#settleAfterEnd(nextCall)
        return
      }
      this.#pendingNextCalls.push(nextCall)
      this.#hooks.onWaitingChange()
    })
  }

  return(): Promise<IteratorResult<Change, undefined>> {
    this.end('done')
    this.#hooks.onReturn(this)
    return Promise.resolve(DONE_RESULT)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /**
   * Settles a `next()` call once the iteration has ended. If it ended with an error, only the first call
   * rejects with that error; later calls resolve with `done: true`.
   */
  #settleAfterEnd(nextCall: PendingNextCall): void {
    const endState = this.#endState
    this.#endState = 'done'
    if (endState === undefined || endState === 'done') nextCall.resolve(DONE_RESULT)
    // An abort reason is passed on unchanged, even if it is not an Error.
    else nextCall.reject(endState.reason as Error)
  }
}
