import type { LockTable } from '../engine/engine.ts'
import { ClosedError } from '../errors.ts'
import { toEngineError, withEndpoint, toUnavailableError } from '../lease/commands/failures.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { withTimeout } from '../util/timeouts.ts'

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
    // This timer mainly keeps the process alive. Its timeout is long so that the engine's own timeouts fire
    // first, because their errors describe the cause.
    return await withTimeout(3 * timeoutMs, engine.lockTable(), true)
  } catch (error) {
    throw toUnavailableError(withEndpoint(toEngineError(error), engine), '*', 'Locks')
  }
}
