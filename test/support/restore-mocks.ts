/** Files share a process: what one has replaced in it is put back for the next. */
import { afterAll, vi } from 'vitest'

afterAll(() => {
  // Spies first: one on a timer that was not real would bring it back.
  vi.restoreAllMocks()
  vi.useRealTimers()
})
