import { expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { HandOffCooldown } from '../../../../src/lease/waiting/hand-off-fairness.ts'

const createFixture = (replyDelayMs: number, otherSubscribers = 1) => {
  const clock = new ManualClock()
  const endedAtMs: number[] = []
  const cooldown = new HandOffCooldown({
    clock,
    countOtherSubscribers: () =>
      new Promise((resolve) => {
        clock.setTimer(() => {
          resolve(otherSubscribers)
        }, replyDelayMs)
      }),
    onEnd: () => endedAtMs.push(clock.now()),
  })
  const startMs = clock.now()
  const endedAfterMs = () => endedAtMs.map((at) => at - startMs)
  return { clock, cooldown, endedAfterMs }
}

test("the cooldown after local hand-offs is timed from the server's reply, even if the reply is late", async () => {
  const { clock, cooldown, endedAfterMs } = createFixture(50)
  cooldown.begin(0.3)
  await clock.advance(51)
  expect(endedAfterMs()).toEqual([])
  await clock.advance(100)
  expect(endedAfterMs()).toEqual([52])
})

test('the cooldown after local hand-offs ends at the first release by another process', async () => {
  const { clock, cooldown, endedAfterMs } = createFixture(50)
  cooldown.begin(0.3)
  expect(cooldown.skipsRelease()).toBe(true)
  expect(cooldown.skipsRelease()).toBe(false)
  await clock.advance(200)
  expect(endedAfterMs()).toEqual([])
})

test('the cooldown after local hand-offs lets each other waiting process have the lock once, or times out', async () => {
  const { clock, cooldown, endedAfterMs } = createFixture(1, 3)
  cooldown.begin(1)
  await clock.advance(10)
  cooldown.begin(1)
  const skipped = [cooldown.skipsRelease(), cooldown.skipsRelease(), cooldown.skipsRelease()]
  expect(skipped).toEqual([true, true, true])
  expect(cooldown.skipsRelease()).toBe(false)
  cooldown.begin(1)
  expect([cooldown.skipsRelease(), cooldown.skipsRelease()]).toEqual([true, true])
  await clock.advance(10)
  expect(endedAfterMs()).toHaveLength(2)
})
