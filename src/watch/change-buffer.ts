import type { Change } from './change.js'

/** A change on its way to those who hear it. */
export interface PendingChange {
  readonly change: Change
  /** Called when all have dealt with it. */
  readonly handled?: (() => Promise<void>) | undefined
}

/**
 * Changes that wait, in order. None is dropped: when it is full, a new change takes the place of the last one of
 * its key that waits, so that it never holds more than its limit and one for each key.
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
    const older = this.#queue[index]
    if (older === undefined) {
      this.#queue.push(pending)
      return
    }
    const merged = older.change.merged + 1
    this.#queue.splice(index, 1)
    this.#queue.push({ ...pending, change: { ...change, merged } })
  }

  /** The next one, or the next one of a key. */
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
