import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'

/** A critical section that asserts mutual exclusion. */
export class CriticalSection {
  /** The number of completed runs. */
  runs = 0
  #inside = 0

  readonly work = async (): Promise<void> => {
    expect(++this.#inside).toBe(1)
    await sleep(5)
    this.#inside -= 1
    this.runs += 1
  }
}
