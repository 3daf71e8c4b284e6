import type { Change } from './change.js'

/** A change of a watched key that has not yet been delivered to the callbacks or to an iterator. */
export interface PendingChange {
  readonly change: Change
  /** Called once all callbacks for the change have finished. */
  readonly handled?: (() => Promise<void>) | undefined
}

/**
 * A FIFO queue of changes with a size limit. When the queue is full, a new change replaces the last queued
 * change of the same key. If that key has no queued change, the new one is added anyway, so that no key's
 * newest change is lost. The queue can therefore exceed its limit by one entry per key.
 */
export class ChangeBuffer {
  readonly #maxSize: number
  readonly #queue: PendingChange[] = []

  constructor(maxSize: number) {
    this.#maxSize = maxSize
  }

  get size(): number {
    return this.#queue.length
  }

  get isFull(): boolean {
    return this.#queue.length >= this.#maxSize
  }

  push(pendingChange: PendingChange): void {
    const { change } = pendingChange
    const replacedIndex = this.isFull ? this.#lastIndexOf(change.key) : -1
    const replacedEntry = this.#queue[replacedIndex]
    if (replacedEntry === undefined) {
      this.#queue.push(pendingChange)
      return
    }
    const mergedCount = replacedEntry.change.merged + 1
    this.#queue.splice(replacedIndex, 1)
    this.#queue.push({ ...pendingChange, change: { ...change, merged: mergedCount } })
  }

  /** Removes and returns the oldest change, or the oldest change of `key` if it is given. */
  take(key?: string): PendingChange | undefined {
    if (key === undefined) return this.#queue.shift()
    const index = this.#queue.findIndex(({ change }) => change.key === key)
    return index < 0 ? undefined : this.#queue.splice(index, 1)[0]
  }

  clear(): void {
    this.#queue.length = 0
  }

  #lastIndexOf(key: string): number {
    let index = this.#queue.length - 1
    while (index >= 0 && this.#queue[index]?.change.key !== key) index -= 1
    return index
  }
}
