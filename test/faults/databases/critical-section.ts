import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'

/** Work that nobody may do while somebody else does it. */
export class Room {
  /** How often it was done. */
  turns = 0
  #inside = 0

  readonly work = async (): Promise<void> => {
    expect(++this.#inside).toBe(1)
    await sleep(5)
    this.#inside -= 1
    this.turns += 1
  }
}
