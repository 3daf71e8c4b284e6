/** Small tools for things that happen at the same time. */
import { expect } from 'vitest'

/** A promise to be opened by hand. */
export class Gate {
  readonly opened: Promise<void>
  #open: () => void = () => undefined

  constructor() {
    this.opened = new Promise((resolve) => {
      this.#open = resolve
    })
  }

  open(): void {
    this.#open()
  }
}

/** Whether, and how, a promise has settled by now. */
export class TrackedPromise<T> {
  readonly promise: Promise<T>
  state: 'pending' | 'fulfilled' | 'rejected' = 'pending'

  constructor(promise: Promise<T>) {
    this.promise = promise
    promise.then(
      () => (this.state = 'fulfilled'),
      () => (this.state = 'rejected'),
    )
  }
}

/** Every one of the calls rejects with such an error. All are looked at from the start: none rejects while nobody looks. */
export async function expectAllToReject(calls: readonly Promise<unknown>[], error: object): Promise<void> {
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(error)))
}

/** How many were inside at once, at most, and how many came through. */
export class ConcurrencyGauge {
  peak = 0
  total = 0
  #inside = 0

  async run(work: () => Promise<unknown>): Promise<void> {
    this.#inside += 1
    this.peak = Math.max(this.peak, this.#inside)
    await work()
    this.#inside -= 1
    this.total += 1
  }
}

/** Some turns of the event loop: promises that need nothing but turns have settled then. */
export async function eventLoopTurns(count = 3): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve))
}
