import { scheduler } from 'node:timers/promises'
import { systemClock } from '../../../util/clock.ts'
import { fileError, isBusy, translateError } from './errors.ts'

/** Most writes end within microseconds, so the first retries wait only for the next turn of the event loop. */
const IMMEDIATE_RETRIES = 3
/** The number of retries at the shortest interval. A write that outlasts them has probably been stopped. */
const FAST_RETRIES = 100
const SLOW_RETRY_MS = 10
const BUSY_MESSAGE =
  'Another process keeps the lock file locked. That process may have been stopped in the middle of a write: resume or kill it'

/** Counts the statements that wait for the file, so that a caller who gives up before them learns the cause. */
export class BusyWaits {
  #count = 0

  /** The reason why statements are waiting, or undefined if none is. */
  get error(): Error | undefined {
    return this.#count === 0 ? undefined : new Error(BUSY_MESSAGE)
  }

  async during(pause: Promise<void>): Promise<void> {
    this.#count++
    await pause
    this.#count--
  }
}

/**
 * Calls `attempt` until SQLite no longer reports that the file is busy, for about `timeoutMs`. The event loop
 * runs between the attempts.
 * @throws EngineError or SqlConflict
 */
export async function retryWhileBusy<T>(
  attempt: () => T,
  timeoutMs: number,
  waits: BusyWaits = new BusyWaits(),
): Promise<T> {
  const startedAtMs = systemClock.now()
  for (let retries = 0; ; retries++) {
    try {
      return attempt()
    } catch (error) {
      if (!isBusy(error)) throw translateError(error)
    }
    // Even the first attempt can take 10 s: SQLite itself waits if a stopped process has locked the log's index.
    if (systemClock.now() - startedAtMs >= timeoutMs) throw fileError(BUSY_MESSAGE, 'unavailable')
    await waits.during(
      retries < IMMEDIATE_RETRIES
        ? scheduler.yield()
        : scheduler.wait(retries < FAST_RETRIES ? 1 : SLOW_RETRY_MS),
    )
  }
}
