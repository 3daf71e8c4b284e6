import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { RENEWAL_STEP, withTimeout, withTimer } from '../../../src/util/timeouts.ts'
import { currentSimulation } from '../../sim/core/simulation.ts'
import { simulateEachTest } from '../../sim/each-test.ts'

simulateEachTest()

const never = new Promise<never>(() => undefined)

test('withTimeout rejects at the deadline', async () => {
  await expect(withTimeout(1_000, never, true)).rejects.toThrow('no answer within 1000 ms')
  expect(performance.now()).toBe(1_000)
})

test('withTimeout accepts a reply that could not be read while the event loop was stalled', async () => {
  const reply = sleep(1).then(() => sleep(1, 'reply'))
  const result = withTimeout(1_000, reply, true)
  currentSimulation().block(2_000)
  expect(await result).toBe('reply')
})

test('withTimeout rejects soon after a stall if there is no reply', async () => {
  const result = withTimeout(1_000, never, true)
  currentSimulation().block(2_000)
  await expect(result).rejects.toThrow('no answer within 1000 ms')
  expect(performance.now()).toBe(2_100)
})

test('a timeout in slices rejects at the same deadline', async () => {
  await expect(withTimer(1_000, never, { ...RENEWAL_STEP, keepAlive: true })).rejects.toThrow(
    'no answer within 1000 ms',
  )
  expect(performance.now()).toBe(1_000)
})

test('a stall uses up only one slice of a timeout', async () => {
  const result = withTimer(1_000, never, { ...RENEWAL_STEP, keepAlive: true })
  currentSimulation().block(2_000)
  await expect(result).rejects.toThrow('no answer within 1000 ms')
  expect(performance.now()).toBe(2_750)
})
