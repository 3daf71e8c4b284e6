/** An entry with a due time. */
export interface Scheduled {
  dueAtMs: number
  /** The entry's index in the heap, or -1 if it is not scheduled. Written by {@link Schedule} only. */
  heapIndex: number
}

/** When and how the watchdog next renews one hold. */
export class RenewalState {
  /** When the next renewal is due; `Infinity` for never. */
  atMs: number = Number.POSITIVE_INFINITY
  inFlight = false
  /** When a hold that is not renewed is next checked. A check in flight does not delay a renewal. */
  checkAtMs: number = Number.POSITIVE_INFINITY
  /**
   * Whether the next renewal is sent in its own command. It is set when a batched renewal fails, or when the
   * store asks for this lock to be renewed separately.
   */
  unbatched = false

  /** When the next renewal or check must be sent. */
  get sendAtMs(): number {
    return Math.min(this.inFlight ? Infinity : this.atMs, this.checkAtMs)
  }
}

/** A binary min-heap by due time. Entries store their index, so that any of them can be moved or removed. */
export class Schedule<T extends Scheduled> {
  readonly #items: T[] = []

  /** The number of scheduled entries. */
  get size(): number {
    return this.#items.length
  }

  /** The entry that is due first. */
  get first(): T | undefined {
    return this.#items[0]
  }

  /** All entries, in no particular order. */
  entries(): readonly T[] {
    return [...this.#items]
  }

  /** Adds an entry, or reschedules an existing one. */
  put(item: T, dueAtMs: number): void {
    item.dueAtMs = dueAtMs
    if (item.heapIndex < 0) {
      item.heapIndex = this.#items.length
      this.#items.push(item)
    }
    this.#siftUp(item)
    this.#siftDown(item)
  }

  /** Removes an entry. Does nothing if the entry is not scheduled. */
  remove(item: T): void {
    const { heapIndex } = item
    if (heapIndex < 0) return
    item.heapIndex = -1
    const lastItem = this.#items.pop()
    if (lastItem === undefined || lastItem === item) return
    this.#placeAt(lastItem, heapIndex)
    this.#siftUp(lastItem)
    this.#siftDown(lastItem)
  }

  #placeAt(item: T, index: number): void {
    this.#items[index] = item
    item.heapIndex = index
  }

  #siftUp(item: T): void {
    while (item.heapIndex > 0) {
      const { heapIndex } = item
      const parentIndex = (heapIndex - 1) >> 1
      const parent = this.#items[parentIndex]
      if (parent === undefined || parent.dueAtMs <= item.dueAtMs) return
      this.#placeAt(parent, heapIndex)
      this.#placeAt(item, parentIndex)
    }
  }

  #siftDown(item: T): void {
    for (;;) {
      const { heapIndex } = item
      const left = this.#items[2 * heapIndex + 1]
      const right = this.#items[2 * heapIndex + 2]
      const child = right !== undefined && left !== undefined && right.dueAtMs < left.dueAtMs ? right : left
      if (child === undefined || child.dueAtMs >= item.dueAtMs) return
      const childIndex = child.heapIndex
      this.#placeAt(child, heapIndex)
      this.#placeAt(item, childIndex)
    }
  }
}
