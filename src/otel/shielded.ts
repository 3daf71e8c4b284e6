import { diag } from '@opentelemetry/api'

/**
 * Runs `work`; on error, logs it and returns undefined. An error thrown by a channel subscriber would crash
 * the process.
 */
export function shielded<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    tell(error)
    return undefined
  }
}

function tell(error: unknown): void {
  try {
    diag.error('holdfast: observing locks failed', error)
  } catch {
    // The application's logger threw, so there is nowhere left to report to.
  }
}
