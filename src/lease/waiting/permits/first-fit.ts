/**
 * Finds the oldest item up to a given size in logarithmic time. A search of the queue would make a batch of large
 * requests quadratic whenever a few permits are left over.
 */
export class FirstFit<T> {
  /** The items in arrival order, with gaps where they have been deleted. */
  #slots: (T | undefined)[] = []
  readonly #slotOf = new Map<T, number>()
  /** A power of two. */
  #capacity = 1
  /** A binary tree. Node `capacity + slot` is an item's size, and any other node n is the minimum of 2n and 2n + 1. */
  #tree = [Infinity, Infinity]

  /** Appends an item, which is not found until it has a size. */
  add(item: T): void {
    if (this.#slots.length === this.#capacity) this.#rebuild()
    this.#slotOf.set(item, this.#slots.push(item) - 1)
  }

  /** `Infinity` hides the item, but keeps its place. */
  setSize(item: T, size: number): void {
    const slot = this.#slotOf.get(item)
    if (slot === undefined) return
    this.#tree[this.#capacity + slot] = size
    for (let node = (this.#capacity + slot) >> 1; node > 0; node >>= 1)
      this.#tree[node] = Math.min(this.#at(2 * node), this.#at(2 * node + 1))
  }

  delete(item: T): void {
    const slot = this.#slotOf.get(item)
    if (slot === undefined) return
    this.setSize(item, Infinity)
    this.#slots[slot] = undefined
    this.#slotOf.delete(item)
  }

  find(maxSize: number): T | undefined {
    const limit = Math.min(maxSize, Number.MAX_VALUE)
    if (this.#at(1) > limit) return undefined
    let node = 1
    while (node < this.#capacity) node = this.#at(2 * node) <= limit ? 2 * node : 2 * node + 1
    return this.#slots[node - this.#capacity]
  }

  #at(node: number): number {
    return this.#tree[node] ?? Infinity
  }

  /** Closes the gaps, and leaves room for as many items again. */
  #rebuild(): void {
    const entries = [...this.#slotOf].map(([item, slot]) => ({ item, size: this.#at(this.#capacity + slot) }))
    this.#capacity = 1
    while (this.#capacity < 2 * entries.length) this.#capacity *= 2
    this.#tree = Array.from({ length: 2 * this.#capacity }, () => Infinity)
    this.#slots = []
    for (const { item, size } of entries) {
      this.add(item)
      this.setSize(item, size)
    }
  }
}
