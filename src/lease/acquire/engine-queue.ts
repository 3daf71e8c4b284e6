import { newDelivery } from '../../engine/engine.js'
import type { QueuedReply } from '../../engine/operations.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { CAP_MS } from '../waiting/poll-schedule.js'
import { typeOf } from '../targets/target.js'

/** The last attempt starts this long before `waitTime` ends, which is also the deadline for its reply. */
const LAST_ATTEMPT_MS = 250
const FLOOR_MS = 50
const SPREAD = { spread: true } as const
/** A live head would claim a free lock within this time. */
const SILENT_HEAD_MS = 5_000

/**
 * How long the engine keeps the call's place in its queue. All attempts must use the same value, because
 * leaving the queue subtracts it again.
 */
export function placeMs(runtime: LockRuntime, call: LockCall): number {
  const { waitTimeMs } = call.options
  return waitTimeMs > 0 && waitTimeMs !== Infinity ? waitTimeMs : runtime.settings.fairLockWaitTimeout
}

/**
 * Plans the wait of a call in the engine's queue. The head retries when the holder's TTL ends, and the others
 * when the head's place may have expired. All of them also poll, in case a message is lost.
 */
export function busyInLine(
  { ttlMs, holder, head, headMs }: QueuedReply,
  call: LockCall,
  waitMs: number,
): Busy {
  const seen = holder === '' ? undefined : { holder, ttlMs }
  const lastMs = untilLastAttemptMs(call)
  if (head === call.owner) {
    // The head's place expires `waitMs` after the holder's TTL.
    const capMs = Math.min(pollMs(Math.max(0, ttlMs) + waitMs / 3), lastMs)
    return new Busy(seen, { untilMs: ttlMs, floorMs: 5, capMs, strict: true })
  }
  // This waiter can become the head at any moment without a message, and its place may then expire after only
  // `waitMs`. A place that is kept for the call's own `waitTime` outlasts the call.
  const expires = typeOf(call.target).engineQueue === true && call.options.waitTimeMs === Infinity
  const capMs = Math.min(pollMs(expires ? waitMs / 3 : Infinity), lastMs)
  const spread = ttlMs !== -2 && capMs < lastMs
  return new Busy(seen, {
    untilMs: headMs,
    floorMs: FLOOR_MS,
    capMs,
    strict: true,
    ...(spread ? SPREAD : {}),
  })
}

function pollMs(atMostMs: number): number {
  return Math.max(FLOOR_MS, Math.min(CAP_MS, atMostMs))
}

/**
 * The time until a fair lock's waiter makes its last attempt, so that a lost message does not make it time
 * out on a lock that is kept free for it. `Infinity` if the attempt just made was late enough.
 */
function untilLastAttemptMs({ target, restMs }: LockCall): number {
  const due = typeOf(target).engineQueue === true && restMs > 2 * LAST_ATTEMPT_MS
  return due ? restMs - LAST_ATTEMPT_MS : Infinity
}

/** Per call: the head that it saw while the lock was free, and since when. */
const seen = new WeakMap<LockCall, { readonly head: string; readonly sinceMs: number }>()

/**
 * Tracks how long a free lock has been reserved for the head of the engine's queue. A head that does not
 * claim it may have been killed, and would keep its place for minutes. The engine is then asked to skip that
 * head, unless its channel still has a subscriber.
 */
export function noteSilentHead(runtime: LockRuntime, call: LockCall, { ttlMs, head }: QueuedReply): void {
  const before = seen.get(call)
  const nowMs = runtime.clock.now()
  if (ttlMs !== -2 || head === call.owner) seen.delete(call)
  else if (before?.head !== head) seen.set(call, { head, sinceMs: nowMs })
  else if (nowMs - before.sinceMs >= SILENT_HEAD_MS) {
    seen.set(call, { head, sinceMs: nowMs })
    skip(runtime, call, head)
  }
}

/** Fire and forget: if the command fails, a later attempt sends it again. */
function skip({ clock, commands }: LockRuntime, { target }: LockCall, owner: string): void {
  const terms = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive: false }
  commands.send({ op: 'fair.skip', name: target.name, owner }, newDelivery(), terms).catch(() => undefined)
}
