import { systemClock, type Clock } from './clock.js'

/**
 * Awaits `work`, but rejects after `timeoutMs`. Without a timeout, a client library would wait forever for a
 * server that accepts connections and never replies.
 */
export function withTimeout<T>(timeoutMs: number, work: Promise<T>, keepAlive: boolean): Promise<T> {
  return new Promise((resolve, reject) => {
    const onTimeout = (): void => {
      reject(new Error(`no answer within ${String(timeoutMs)} ms`))
    }
    const timer = systemClock.setTimer(onTimeout, timeoutMs, keepAlive)
    work
      .finally(() => {
        timer.cancel()
      })
      .then(resolve, reject)
  })
}

/** Resolves when `work` settles or after `timeoutMs`, whichever is first. Never rejects. */
export function waitAtMost(
  timeoutMs: number,
  work: Promise<unknown>,
  { clock, keepAlive }: { readonly clock: Clock; readonly keepAlive: boolean },
): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(resolve, timeoutMs, keepAlive)
    const onSettled = (): void => {
      timer.cancel()
      resolve()
    }
    work.then(onSettled, onSettled)
  })
}

/**
 * Returns the exponential backoff delay: `initialMs` for attempt 0, doubling with each attempt up to `maxMs`.
 */
export function backoffMs(attempt: number, initialMs: number, maxMs: number): number {
  return Math.min(initialMs * 2 ** attempt, maxMs)
}
