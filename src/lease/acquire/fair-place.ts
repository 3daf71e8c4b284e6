import { diagnose } from '../../diagnostics.js'
import type { QueuedReply } from '../../engine/operations.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import { ENTOMB_MS } from '../hold/compensation.js'
import { BEHIND_MS } from '../targets/lock-types.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { typeOf } from '../targets/target.js'

/** The longest poll interval for the head of the engine's queue. */
const HEAD_MS = 5_000
const FLOOR_MS = 50
const SPREAD = { spread: true } as const
/** A live head would claim a free lock within this time. */
export const SILENT_HEAD_MS = 5_000

/**
 * How long the engine keeps the call's place in its queue. All attempts must use the same value, because
 * leaving the queue subtracts it again.
 */
export function placeMs(runtime: LockRuntime, call: LockCall): number {
  const { waitTimeMs } = call.options
  return waitTimeMs > 0 && waitTimeMs !== Infinity ? waitTimeMs : runtime.settings.fairLockWaitTimeout
}

/**
 * Plans the wait of a call in the engine's queue. Only the head can get the lock, so the others sleep until
 * the head's place may have expired.
 */
export function busyInLine(
  { ttlMs, holder, head, headMs }: QueuedReply,
  call: LockCall,
  waitMs: number,
): Busy {
  const seen = holder === '' ? undefined : { holder, ttlMs }
  if (head !== call.owner) {
    const free = ttlMs === -2
    const capMs = free ? SILENT_HEAD_MS : BEHIND_MS
    return new Busy(seen, {
      untilMs: headMs,
      floorMs: FLOOR_MS,
      capMs,
      strict: true,
      ...(free ? {} : SPREAD),
    })
  }
  // Retry often enough to keep the place, which expires `waitMs` after the holder's TTL.
  const capMs = Math.max(FLOOR_MS, Math.min(HEAD_MS, Math.max(0, ttlMs) + waitMs / 3))
  return new Busy(seen, { untilMs: ttlMs, floorMs: 5, capMs, strict: true })
}

/**
 * Undoes in the background whatever the attempts of the call's owner left in the engine. `sure` means that
 * all were answered, so no tombstone is needed against late copies.
 */
export function undo(
  runtime: LockRuntime,
  call: LockCall,
  { leaseMs, sure }: { readonly leaseMs: number; readonly sure: boolean },
): void {
  const { target, owner } = call
  const waitMs = placeMs(runtime, call)
  const entombMs = sure ? 0 : ENTOMB_MS
  const type = typeOf(target)
  // On engines that queue waiters for every lock, a release also gives up the place.
  const leave = call.queued ? type.release(target, owner, { keepMs: 0, entombMs }) : undefined
  const operation = type.abandon?.(target, owner, { waitMs, entombMs }) ?? leave
  if (operation === undefined) {
    runtime.compensations.acquire(target, owner, leaseMs)
    return
  }
  if (call.unsure)
    diagnose(target.title, 'compensating', `The acquire of ${owner} has an unknown outcome and is undone`)
  runtime.compensations.abandon(operation, leaseMs + waitMs + ENTOMB_MS)
}
