/** A set that can be listed, but does not keep its items from being garbage collected. */
export class IterableWeakSet<T extends object> {
  readonly #references = new Set<WeakRef<T>>()
  readonly #referenceOf = new WeakMap<T, WeakRef<T>>()
  readonly #finalizer = new FinalizationRegistry<WeakRef<T>>((reference) =>
    this.#references.delete(reference),
  )

  add(item: T): void {
    const reference = this.#referenceOf.get(item) ?? new WeakRef(item)
    this.#references.add(reference)
    this.#referenceOf.set(item, reference)
    this.#finalizer.register(item, reference)
  }

  delete(item: T): void {
    const reference = this.#referenceOf.get(item)
    if (reference !== undefined) this.#references.delete(reference)
  }

  list(): T[] {
    return [...this.#references].map((reference) => reference.deref()).filter((item) => item !== undefined)
  }
}
