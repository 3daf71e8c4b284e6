/** Connections that nobody uses are closed, and who uses them regularly keeps them. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { IdleTimer } from '../../../../src/engine/subscriptions/idle-timer.js'

/** Something that can be opened, and how often it was. */
class Door {
  readonly clock = new ManualClock()
  inUse = false
  isOpen = false
  openings = 0
  readonly #idle = new IdleTimer(this.clock, {
    inUse: () => this.inUse,
    close: () => {
      this.isOpen = false
    },
  })

  use(): void {
    if (!this.isOpen) {
      this.openings += 1
      this.#idle.opened()
    }
    this.isOpen = true
    this.#idle.used()
  }
}

it('closes what was not used for two seconds', async () => {
  const door = new Door()
  door.use()
  await door.clock.advance(1_500)
  door.use()
  await door.clock.advance(1_500)
  expect(door.isOpen).toBe(true)
  await door.clock.advance(600)
  expect(door.isOpen).toBe(false)
})

it('closes nothing that is in use', async () => {
  const door = new Door()
  door.use()
  door.inUse = true
  await door.clock.advance(600_000)
  expect(door.isOpen).toBe(true)
  door.inUse = false
  await door.clock.advance(5_000)
  expect(door.isOpen).toBe(false)
})

it('keeps longer what is opened again and again', async () => {
  const door = new Door()
  for (let times = 0; times < 100; times++) {
    door.use()
    await door.clock.advance(10_000)
  }
  expect(door.openings).toBe(3)
  // Nobody comes any more.
  await door.clock.advance(60_000)
  expect(door.isOpen).toBe(false)
})
