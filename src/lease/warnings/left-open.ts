import { warn } from '../../diagnostics.js'
import { asText } from '../../identity.js'
import { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'

/** How long `close` may wait before a warning. */
const AFTER_MS = 1_000
/** The maximum number of leases and permit grants that the warning lists. */
const NAMED = 3

/**
 * Warns once if `close` is waiting for leases or permits that were taken by `acquire()`, are not released and
 * have no running callback. Returns a function that cancels the warning.
 */
export function tellLeftOpen(runtime: LockRuntime): () => void {
  const timer = runtime.clock.setTimer(
    () => {
      const open = [...leftOpen(runtime)]
      if (open.length === 0) return
      const rest = open.length > NAMED ? `, and ${String(open.length - NAMED)} more` : ''
      const message = `close() waits for what was taken by acquire() and not released: ${open.slice(0, NAMED).join(', ')}${rest}`
      warn('HOLDFAST_LEFT_OPEN', asText(message))
    },
    AFTER_MS,
    false,
  )
  return () => {
    timer.cancel()
  }
}

function* leftOpen({ watchdog, openPermits }: LockRuntime): Iterable<string> {
  for (const { leases } of watchdog.holds())
    for (const lease of leases)
      if (lease instanceof HeldLease && lease.origin !== undefined && !lease.running)
        yield `'${lease.lock}' at ${String(lease.origin)}`
  for (const { running, title, origin } of openPermits.open())
    if (!running) yield `permits of '${title}' at ${String(origin)}`
}
