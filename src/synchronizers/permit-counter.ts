import type { SemaphoreDeleteReply } from '../engine/operations.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { buildReleaseCommand } from './semaphore/held-permits.js'
import { requestChange, newRequest, type RequestTarget } from '../lease/commands/request.js'
import { diagnose, warn } from '../diagnostics.js'
import { addIfNew } from '../util/objects.js'

/** Deletes a semaphore's counter, at most once. @throws UnavailableError, WrongTypeError, ClosedError */
export function deleteCounter(
  runtime: LockRuntime,
  subject: RequestTarget,
): Promise<Exclude<SemaphoreDeleteReply, { readonly outcome: 'foreign' | 'dead' }>> {
  const operation = { op: 'semaphore.delete', ...newRequest(runtime, subject) } as const
  return requestChange(runtime, subject, {
    send: (delivery, sendOptions) => runtime.commands.send(operation, delivery, sendOptions),
    undo: buildReleaseCommand(runtime, { subject, request: operation.request, permits: 0 }),
  })
}

/**
 * The maximum number of semaphores that one `Holdfast` warns about. Changing a per-user limit would otherwise
 * flood the log.
 */
const MAX_WARNED_SEMAPHORES = 10
/** How long a call may wait for more permits than are free before a warning. */
const LONG_WAIT_MS = 10_000

const warnedNames = new WeakMap<LockRuntime, Set<string>>()

/** A semaphore as the caller configured it. */
export interface SemaphoreConfig {
  readonly displayName: string
  /** The value of the `permits` option. */
  readonly configuredPermits: number | undefined
}

/** Warns, once per semaphore, if its total differs from the `permits` option. */
export function warnIfTotalDiffers(
  runtime: LockRuntime,
  { displayName, configuredPermits }: SemaphoreConfig,
  total: number,
): void {
  if (configuredPermits === undefined || configuredPermits === total) return
  warnOnce(
    runtime,
    displayName,
    () =>
      `${describeMismatch(displayName, String(total), configuredPermits)} call set(${String(configuredPermits)}) to change the total`,
  )
}

/**
 * Warns if a plain semaphore has more permits than its `permits` option. It stores no total, so the permits
 * that are free or were just acquired serve as a lower bound.
 */
export function warnIfMoreThanConfigured(
  runtime: LockRuntime,
  { displayName, configuredPermits }: SemaphoreConfig,
  minTotal: number,
): void {
  if (configuredPermits === undefined || configuredPermits >= minTotal) return
  warnOnce(
    runtime,
    displayName,
    () =>
      `${describeMismatch(displayName, `at least ${String(minTotal)}`, configuredPermits)} call add() with a negative number to lower the total`,
  )
}

/** Warns, once per semaphore, that a call may be waiting for permits that do not exist. */
export function warnIfPermitsMissing(
  runtime: LockRuntime,
  call: SemaphoreConfig & { readonly permits: number; readonly waitedMs: number },
  free: number,
): void {
  const { displayName, configuredPermits, permits, waitedMs } = call
  // If no permit is free, assume ordinary contention.
  if (configuredPermits === undefined || free < 1 || waitedMs < LONG_WAIT_MS) return
  warnOnce(
    runtime,
    displayName,
    () =>
      `A call waits for ${String(permits)} permits of semaphore '${displayName}', and ${String(free)} are free. If nobody holds the ` +
      `others, there are fewer than the ${String(configuredPermits)} given in the permits option, ${INITIAL_ONLY_TEXT}: call add() to raise the total`,
  )
}

const INITIAL_ONLY_TEXT = 'which applies only if no total has been set yet'

function describeMismatch(displayName: string, total: string, configuredPermits: number): string {
  return (
    `Semaphore '${displayName}' has ${total} permits in all, not the ${String(configuredPermits)} given in the permits option, ${INITIAL_ONLY_TEXT}. ` +
    'Another semaphore, a latch or a counter may have the same name. If not,'
  )
}

function warnOnce(runtime: LockRuntime, displayName: string, message: () => string): void {
  const names = warnedNames.get(runtime) ?? new Set<string>()
  warnedNames.set(runtime, names)
  if (names.size >= MAX_WARNED_SEMAPHORES || !addIfNew(names, displayName)) return
  const text = message()
  diagnose(displayName, 'permits', text)
  warn('HOLDFAST_PERMITS', text, displayName)
}
