import { LinkedList, type ListNode } from './linked-list.js'

interface Entry<C> extends ListNode<Entry<C>> {
  readonly call: C
}

/**
 * The callers of a queue, in arrival order. A plain `Set` would be slow: to find its first item, V8 scans past all
 * items that were deleted since it last rebuilt the table.
 */
export class Callers<C> {
  readonly #entries = new Map<C, Entry<C>>()
  readonly #order = new LinkedList<Entry<C>>()

  get size(): number {
    return this.#entries.size
  }

  get first(): C | undefined {
    return this.#order.first?.call
  }

  has(call: C): boolean {
    return this.#entries.has(call)
  }

  /** Appends a caller, which must not be in the queue. */
  add(call: C): void {
    const entry: Entry<C> = { call, previous: undefined, next: undefined }
    this.#entries.set(call, entry)
    this.#order.add(entry)
  }

  /** Returns false if the caller had already left. */
  delete(call: C): boolean {
    const entry = this.#entries.get(call)
    if (entry !== undefined) this.#order.remove(entry)
    return this.#entries.delete(call)
  }

  /** The loop must not delete the current caller. */
  *[Symbol.iterator](): Iterator<C> {
    for (let entry = this.#order.first; entry !== undefined; entry = entry.next) yield entry.call
  }
}
