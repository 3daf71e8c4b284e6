/** Restores mocks and timers after each test file, because files share a process. */
import { afterAll, vi } from 'vitest'

afterAll(() => {
  // Restore spies first: restoring a spy on a fake timer would reinstall the fake timer.
  vi.restoreAllMocks()
  vi.useRealTimers()
})
