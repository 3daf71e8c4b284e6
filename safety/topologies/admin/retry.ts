import { setTimeout as sleep } from 'node:timers/promises'
import { now } from '../../history/journal.ts'

const RETRY_DELAY_MS = 50

/**
 * Returns a function that retries an idempotent operation for up to `timeoutMs`, in case the server is down.
 */
export function retryFor(timeoutMs: number): <T>(work: () => Promise<T>) => Promise<T> {
  return async (work) => {
    const endAt = now() + timeoutMs
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (now() >= endAt) throw error
        await sleep(RETRY_DELAY_MS)
      }
    }
  }
}
