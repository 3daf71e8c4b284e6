import { describe, expect, test, vi } from 'vitest'
import { ManualClock, type Clock } from '../../../src/util/clock.ts'
import { setReplyTimer } from '../../../src/util/timeouts.ts'
import { EarlyTimerClock } from '../../support/early-timer-clock.ts'

const TIMEOUT_MS = 1_000

describe('a reply timer that fires early', () => {
  test('can still be cancelled', async () => {
    const [clock, onTimeout] = [new EarlyTimerClock(), vi.fn<() => void>()]
    const timer = setReplyTimer(onTimeout, TIMEOUT_MS, { clock, keepAlive: true })
    await clock.advance(TIMEOUT_MS - 0.25)
    timer.cancel()
    await clock.advance(TIMEOUT_MS)
    expect(onTimeout).not.toHaveBeenCalled()
  })

  test.each([true, false])('keeps its latest keepAlive setting of %s', async (keepAlive) => {
    const clock = new EarlyTimerClock()
    const setTimer = vi.spyOn<Clock, 'setTimer'>(clock, 'setTimer')
    setReplyTimer(() => undefined, TIMEOUT_MS, { clock, keepAlive: !keepAlive }).keepAlive(keepAlive)
    await clock.advance(TIMEOUT_MS)
    expect(setTimer.mock.calls.map((call) => call[2])).toEqual([!keepAlive, keepAlive])
  })

  test('still waits for all of its slices', async () => {
    const [clock, onTimeout] = [new EarlyTimerClock(), vi.fn<() => void>()]
    setReplyTimer(onTimeout, TIMEOUT_MS, { clock, keepAlive: true, slices: 4 })
    await clock.advance(TIMEOUT_MS - 0.25)
    expect(onTimeout).not.toHaveBeenCalled()
    await clock.advance(TIMEOUT_MS)
    expect(onTimeout).toHaveBeenCalledOnce()
  })

  test('waits for its deadline even if it is more than a millisecond early', async () => {
    const [clock, onTimeout] = [new ManualClock(), vi.fn<() => void>()]
    const setTimer = clock.setTimer.bind(clock)
    vi.spyOn(clock, 'setTimer').mockImplementationOnce((callback, ms) => setTimer(callback, ms - 1.5))
    setReplyTimer(onTimeout, TIMEOUT_MS, { clock, keepAlive: true })
    await clock.advance(TIMEOUT_MS - 0.25)
    expect(onTimeout).not.toHaveBeenCalled()
    await clock.advance(1)
    expect(onTimeout).toHaveBeenCalledOnce()
  })
})
