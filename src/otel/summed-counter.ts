import type { Attributes, Counter, UpDownCounter } from '@opentelemetry/api'

/** Batches increments, because a counter looks up the series for its attributes on every `add`. */
export class SummedCounter {
  readonly #counter: Counter | UpDownCounter
  readonly #sums = new Map<Attributes, number>()

  constructor(counter: Counter | UpDownCounter) {
    this.#counter = counter
  }

  /** Like `Counter.add`. Attributes are compared by identity. */
  add(value: number, attributes: Attributes): void {
    this.#sums.set(attributes, (this.#sums.get(attributes) ?? 0) + value)
  }

  /** Writes the sums to the counter. */
  flush(): void {
    for (const [attributes, sum] of this.#sums) this.#counter.add(sum, attributes)
    this.#sums.clear()
  }
}
