import type { Change } from './change.js'

/** A change that is queued for callbacks or an iterator. */
export interface PendingChange {
  readonly change: Change
  /** Called once all callbacks for the change have finished. */
  readonly handled?: (() => Promise<void>) | undefined
}

/**
 * A FIFO queue of changes. When it is full, a new change replaces the last queued change of the same key.
 * Each key's newest change is therefore kept, and the size never exceeds the limit plus one per key.
 */
export class ChangeBuffer {
  readonly #limit: number
  readonly #queue: PendingChange[] = []

  constructor(limit: number) {
    this.#limit = limit
  }

  get size(): number {
    return this.#queue.length
  }

  push(pending: PendingChange): void {
    const { change } = pending
    const index = this.#queue.length < this.#limit ? -1 : this.#lastIndexOf(change.key)
    const replacedEntry = this.#queue[index]
    if (replacedEntry === undefined) {
      this.#queue.push(pending)
      return
    }
    const merged = replacedEntry.change.merged + 1
    this.#queue.splice(index, 1)
    this.#queue.push({ ...pending, change: { ...change, merged } })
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
