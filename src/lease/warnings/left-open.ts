import { warn } from '../../diagnostics.js'
import { asText } from '../../identity.js'
import { HeldLease } from '../hold/lease.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'

/** Closing may wait so long without a word. */
const AFTER_MS = 1_000
/** So many are named. */
const NAMED = 3

/**
 * Tells, once, what closing waits for although nobody works under it: what was taken by `acquire()` and is not given back.
 * Returns how to call it off.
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
