import { scheduler } from 'node:timers/promises'
import { onTestFinished, vi } from 'vitest'

/** Leaves the last second of `close()` to the test's manual clock, so that a pause of the process cannot end it. */
export function suspendRealTimeLimits(): void {
  const wait = vi.spyOn(Object.getPrototypeOf(scheduler) as typeof scheduler, 'wait')
  wait.mockImplementation(() => new Promise(() => undefined))
  onTestFinished(() => wait.mockRestore())
}
