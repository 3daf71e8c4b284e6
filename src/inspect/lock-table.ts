import type { LockTable } from '../engine/engine.js'
import { ClosedError } from '../errors.js'
import { toEngineError, withEndpoint, toUnavailableError } from '../lease/commands/failures.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { withTimeout } from '../util/timeouts.js'

/**
 * Returns the name of the SQL lock table and whether it exists, or undefined if the store is not a SQL
 * database.
 * @throws UnavailableError, ClosedError
 */
export async function fetchLockTable({ closed, commands }: LockRuntime): Promise<LockTable | undefined> {
  if (closed) throw new ClosedError()
  const { engine, timeoutMs } = commands
  if (engine.lockTable === undefined) return undefined
  try {
    // Use a long timeout, so that the engine's own timeouts fire first; their errors name the cause. The main
    // purpose of this timer is to keep the process alive until then.
    return await withTimeout(3 * timeoutMs, engine.lockTable(), true)
  } catch (error) {
    throw toUnavailableError(withEndpoint(toEngineError(error), engine), '*', 'Locks')
  }
}
