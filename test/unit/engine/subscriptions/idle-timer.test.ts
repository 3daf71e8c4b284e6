/** Idle connections are closed, but regularly used ones stay open. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { IdleTimer } from '../../../../src/engine/subscriptions/idle-timer.ts'

/** A fake connection that counts how often it was opened. */
class FakeConnection {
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

it('IdleTimer closes a connection that was unused for two seconds', async () => {
  const connection = new FakeConnection()
  connection.use()
  await connection.clock.advance(1_500)
  connection.use()
  await connection.clock.advance(1_500)
  expect(connection.isOpen).toBe(true)
  await connection.clock.advance(600)
  expect(connection.isOpen).toBe(false)
})

it('IdleTimer does not close a connection that is in use', async () => {
  const connection = new FakeConnection()
  connection.use()
  connection.inUse = true
  await connection.clock.advance(600_000)
  expect(connection.isOpen).toBe(true)
  connection.inUse = false
  await connection.clock.advance(5_000)
  expect(connection.isOpen).toBe(false)
})

it('IdleTimer extends its timeout for a connection that is reopened repeatedly', async () => {
  const connection = new FakeConnection()
  for (let times = 0; times < 100; times++) {
    connection.use()
    await connection.clock.advance(10_000)
  }
  expect(connection.openings).toBe(3)
  // The connection is not used again.
  await connection.clock.advance(60_000)
  expect(connection.isOpen).toBe(false)
})
