import type { SemaphoreDeleteReply } from '../engine/operations.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { returning } from './semaphore/held-permits.js'
import { change, newRequest, type Subject } from '../lease/commands/request.js'
import { diagnose, warn } from '../diagnostics.js'

/** Deletes a semaphore's counter, at most once. @throws UnavailableError, WrongTypeError, ClosedError */
export function deleteNumber(
  runtime: LockRuntime,
  subject: Subject,
): Promise<Exclude<SemaphoreDeleteReply, { readonly outcome: 'foreign' | 'dead' }>> {
  const operation = { op: 'semaphore.delete', ...newRequest(runtime, subject) } as const
  return change(runtime, subject, {
    send: (delivery, terms) => runtime.commands.send(operation, delivery, terms),
    undo: returning(runtime, { subject, request: operation.request, permits: 0 }),
  })
}

/**
 * The most semaphores one `Holdfast` warns about: changing a per-user limit would otherwise flood the log.
 */
const MOST_TOLD = 10
/** How long a call may wait for more permits than are free before a warning. */
const LONG_WAIT_MS = 10_000

const told = new WeakMap<LockRuntime, Set<string>>()

/** A semaphore as the caller configured it. */
export interface Expected {
  readonly title: string
  /** The option `permits`. */
  readonly option: number | undefined
}

/** Warns, once per semaphore, if its total differs from the `permits` option. */
export function tellOtherTotal(runtime: LockRuntime, { title, option }: Expected, total: number): void {
  if (option === undefined || option === total) return
  tell(
    runtime,
    title,
    () => `${has(title, String(total), option)} call set(${String(option)}) to change the total`,
  )
}

/**
 * Warns if a bare semaphore exceeds the `permits` option. It stores no total, so the permits free or just
 * taken serve as a lower bound.
 */
export function tellMoreFree(runtime: LockRuntime, { title, option }: Expected, atLeast: number): void {
  if (option === undefined || option >= atLeast) return
  tell(
    runtime,
    title,
    () =>
      `${has(title, `at least ${String(atLeast)}`, option)} call add() with a negative number to lower the total`,
  )
}

/** Warns, once per semaphore, that a call may be waiting for permits that do not exist. */
export function tellTooFewFree(
  runtime: LockRuntime,
  call: Expected & { readonly permits: number; readonly waitedMs: number },
  free: number,
): void {
  const { title, option, permits, waitedMs } = call
  // If no permit is free, assume ordinary contention.
  if (option === undefined || free < 1 || waitedMs < LONG_WAIT_MS) return
  tell(
    runtime,
    title,
    () =>
      `A call waits for ${String(permits)} permits of semaphore '${title}', and ${String(free)} are free. If nobody holds the ` +
      `others, there are fewer than the ${String(option)} given in the permits option, ${ONLY_FIRST}: call add() to raise the total`,
  )
}

const ONLY_FIRST = 'which applies only if no total has been set yet'

function has(title: string, total: string, option: number): string {
  return (
    `Semaphore '${title}' has ${total} permits in all, not the ${String(option)} given in the permits option, ${ONLY_FIRST}. ` +
    'Another semaphore, a latch or a counter may have the same name. If not,'
  )
}

function tell(runtime: LockRuntime, title: string, message: () => string): void {
  const titles = told.get(runtime) ?? new Set<string>()
  told.set(runtime, titles)
  if (titles.size >= MOST_TOLD || titles.has(title)) return
  titles.add(title)
  const text = message()
  diagnose(title, 'permits', text)
  warn('HOLDFAST_PERMITS', text, title)
}
