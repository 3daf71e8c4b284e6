/** An item of a chain. */
export interface Linked<T> {
  /** Its neighbours; written by {@link Chain} only. */
  before: T | undefined
  after: T | undefined
}

/** An intrusive doubly linked list: insertion order, O(1) removal and no allocations. */
export class Chain<T extends Linked<T>> {
  #first: T | undefined
  #last: T | undefined

  /** The oldest item. */
  get first(): T | undefined {
    return this.#first
  }

  /** The newest item. */
  get last(): T | undefined {
    return this.#last
  }

  /** Returns a snapshot of the items. */
  all(): readonly T[] {
    const all: T[] = []
    for (let item = this.#first; item !== undefined; item = item.after) all.push(item)
    return all
  }

  /** Appends an item. */
  add(item: T): void {
    item.before = this.#last
    if (this.#last === undefined) this.#first = item
    else this.#last.after = item
    this.#last = item
  }

  /** Removes an item, which must be in the chain. */
  remove(item: T): void {
    const { before, after } = item
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    item.before = undefined
    item.after = undefined
  }
}
