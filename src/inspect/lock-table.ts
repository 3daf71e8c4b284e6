import type { LockTable } from '../engine/engine.js'
import { ClosedError } from '../errors.js'
import { toEngineError, withEndpoint, toUnavailableError } from '../lease/commands/failures.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { withTimeout } from '../util/timeouts.js'

/**
 * Returns the engine's lock table, or undefined if the store has none. @throws UnavailableError, ClosedError
 */
export async function fetchLockTable({ closed, commands }: LockRuntime): Promise<LockTable | undefined> {
  if (closed) throw new ClosedError()
  const { engine, timeoutMs } = commands
  if (engine.lockTable === undefined) return undefined
  try {
    // The engine's own timeouts come first and name the cause. This timer keeps the process alive until then.
    return await withTimeout(3 * timeoutMs, engine.lockTable(), true)
  } catch (error) {
    throw toUnavailableError(withEndpoint(toEngineError(error), engine), '*', 'Locks')
  }
}
