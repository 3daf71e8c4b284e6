/** Helpers for testing concurrent code. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { eventually } from '../support/eventually.ts'

/** A promise that the test resolves by calling `open()`. */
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

/** Exposes a promise's state synchronously, and marks its rejection as handled. */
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

/**
 * Asserts that every call rejects with a matching error. Handlers are attached immediately, so no rejection
 * is unhandled.
 */
export async function expectAllToReject(calls: readonly Promise<unknown>[], error: object): Promise<void> {
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(error)))
}

/** Records the peak number of concurrent callbacks and the number that completed. */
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

/** Waits for `count` turns of the event loop. */
export async function eventLoopTurns(count = 3): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve))
}

/** Polls until the condition holds, less often as time passes, because each check may query a server. */
export function pollUntil(condition: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const startMs = performance.now()
  const pauseMs = () => Math.min(100, (performance.now() - startMs) / 8)
  return eventually(async () => (await condition()) || sleep(pauseMs(), false), what)
}
