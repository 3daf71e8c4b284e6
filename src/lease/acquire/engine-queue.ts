import { newDelivery } from '../../engine/engine.js'
import type { QueuedReply } from '../../engine/operations.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { DEFAULT_MAX_POLL_MS } from '../waiting/poll-schedule.js'
import { typeOf } from '../targets/target.js'

/** The last attempt starts this long before `waitTime` ends, which is also the deadline for its reply. */
const LAST_ATTEMPT_LEAD_MS = 250
const MIN_POLL_MS = 50
const WITH_JITTER = { jitter: true } as const
/** A live head would claim a free lock within this time. */
const IDLE_HEAD_TIMEOUT_MS = 5_000

/**
 * How long the engine keeps the call's place in its queue. All attempts must use the same value, because
 * leaving the queue subtracts it again.
 */
export function queueEntryTtlMs(runtime: LockRuntime, call: LockCall): number {
  const { waitTimeMs } = call.options
  return waitTimeMs > 0 && waitTimeMs !== Infinity ? waitTimeMs : runtime.settings.fairLockWaitTimeout
}

/**
 * Plans the wait of a call in the engine's queue. The head retries when the holder's TTL ends, and the others
 * when the head's place may have expired. All of them also poll, in case a message is lost.
 */
export function busyInEngineQueue(
  { ttlMs, holder, head, headMs }: QueuedReply,
  call: LockCall,
  entryTtlMs: number,
): Busy {
  const blocker = holder === '' ? undefined : { holder, ttlMs }
  const lastAttemptInMs = untilLastAttemptMs(call)
  if (head === call.owner) {
    // The head's place expires `waitMs` after the holder's TTL.
    const maxDelayMs = Math.min(clampPollInterval(Math.max(0, ttlMs) + entryTtlMs / 3), lastAttemptInMs)
    return new Busy(blocker, { expiresInMs: ttlMs, minDelayMs: 5, maxDelayMs, strictMax: true })
  }
  // This waiter can become the head at any moment without a message, and its place may then expire after only
  // `waitMs`. A place that is kept for the call's own `waitTime` outlasts the call.
  const entryCanExpire = typeOf(call.target).engineQueue === true && call.options.waitTimeMs === Infinity
  const maxDelayMs = Math.min(clampPollInterval(entryCanExpire ? entryTtlMs / 3 : Infinity), lastAttemptInMs)
  const jitter = ttlMs !== -2 && maxDelayMs < lastAttemptInMs
  return new Busy(blocker, {
    expiresInMs: headMs,
    minDelayMs: MIN_POLL_MS,
    maxDelayMs,
    strictMax: true,
    ...(jitter ? WITH_JITTER : {}),
  })
}

function clampPollInterval(intervalMs: number): number {
  return Math.max(MIN_POLL_MS, Math.min(DEFAULT_MAX_POLL_MS, intervalMs))
}

/**
 * The time until a fair lock's waiter makes its last attempt, so that a lost message does not make it time
 * out on a lock that is kept free for it. `Infinity` if the attempt just made was late enough.
 */
function untilLastAttemptMs({ target, remainingMs: restMs }: LockCall): number {
  const needsLastAttempt = typeOf(target).engineQueue === true && restMs > 2 * LAST_ATTEMPT_LEAD_MS
  return needsLastAttempt ? restMs - LAST_ATTEMPT_LEAD_MS : Infinity
}

/** Per call: the head that it saw while the lock was free, and since when. */
const idleHeads = new WeakMap<LockCall, { readonly head: string; readonly sinceMs: number }>()

/**
 * Tracks how long a free lock has been reserved for the head of the engine's queue. A head that does not
 * claim it may have been killed, and would keep its place for minutes. The engine is then asked to skip that
 * head, unless its channel still has a subscriber.
 */
export function skipHeadIfIdle(runtime: LockRuntime, call: LockCall, { ttlMs, head }: QueuedReply): void {
  const previous = idleHeads.get(call)
  const nowMs = runtime.clock.now()
  if (ttlMs !== -2 || head === call.owner) idleHeads.delete(call)
  else if (previous?.head !== head) idleHeads.set(call, { head, sinceMs: nowMs })
  else if (nowMs - previous.sinceMs >= IDLE_HEAD_TIMEOUT_MS) {
    idleHeads.set(call, { head, sinceMs: nowMs })
    sendSkip(runtime, call, head)
  }
}

/** Fire and forget: if the command fails, a later attempt sends it again. */
function sendSkip({ clock, commands }: LockRuntime, { target }: LockCall, owner: string): void {
  const sendOptions = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive: false }
  commands
    .send({ op: 'fair.skip', name: target.name, owner }, newDelivery(), sendOptions)
    .catch(() => undefined)
}
