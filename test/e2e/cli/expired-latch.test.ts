/** Runs in this process on fake timers, because a waiter that is paused during the expiry cannot notice it. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect } from 'holdfast'
import { waitForLatch } from '../../../cli/src/commands/latch.ts'
import { collectEvents } from '../../contract/events.ts'

test('`holdfast latch wait` exits with 1 if the latch expires', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const url = `memory:${crypto.randomUUID()}`
  await using holdfast = await connect(url)
  await holdfast.countDownLatch('slow').trySetCount(2, { ttl: 600_000 })
  const waits = collectEvents('holdfast:acquire:wait', 'slow')
  const outcome = waitForLatch('slow', { url }).catch((error: unknown) => error)
  await vi.waitUntil(() => waits.length > 0, { timeout: 20_000 })
  await vi.advanceTimersByTimeAsync(601_000)
  expect(await outcome).toMatchObject({
    code: 1,
    message: expect.stringContaining("'slow' expired before it reached zero") as string,
  })
})
