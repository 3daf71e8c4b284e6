import { newDelivery } from '../../engine/engine.js'
import type { QueuedReply } from '../../engine/operations.js'
import { Busy, type LockCall } from '../waiting/lock-call.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { DEFAULT_MAX_POLL_MS } from '../waiting/poll-schedule.js'
import { typeOf } from '../targets/target.js'

/** The last attempt starts this long before `waitTime` ends, so that its reply can arrive in time. */
const LAST_ATTEMPT_LEAD_MS = 250
const MIN_POLL_MS = 50
const WITH_JITTER = { jitter: true } as const
/** How long the head of the queue may leave a free lock unclaimed before it is suspected to have crashed. */
const IDLE_HEAD_TIMEOUT_MS = 5_000

/**
 * Returns how long the engine keeps the call's queue entry. All attempts must send the same value, because
 * leaving the queue subtracts it from the timeouts of later entries.
 */
export function queueEntryTtlMs(runtime: LockRuntime, call: LockCall): number {
  const { waitTimeMs } = call.options
  return waitTimeMs > 0 && waitTimeMs !== Infinity ? waitTimeMs : runtime.settings.fairLockWaitTimeout
}

/**
 * Plans the next attempt of a call that waits in the engine's queue. The head retries when the holder's TTL
 * ends; other waiters retry when the head's entry may have expired. All waiters also poll, in case a message
 * is lost.
 */
export function busyInEngineQueue(
  { ttlMs, holder, head, headMs }: QueuedReply,
  call: LockCall,
  entryTtlMs: number,
): Busy {
  const blocker = holder === '' ? undefined : { holder, ttlMs }
  const lastAttemptInMs = untilLastAttemptMs(call)
  if (head === call.owner) {
    // The head's entry expires `entryTtlMs` after the holder's TTL ends.
    const maxDelayMs = Math.min(clampPollInterval(Math.max(0, ttlMs) + entryTtlMs / 3), lastAttemptInMs)
    return new Busy(blocker, { expiresInMs: ttlMs, minDelayMs: 5, maxDelayMs, strictMax: true })
  }
  // This waiter can become the head at any moment without a message, and its queue entry may then expire
  // after `entryTtlMs`. With a finite `waitTime`, the entry outlasts the call.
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
 * Returns the time until a fair lock's waiter makes its last attempt, or `Infinity` if no further one is
 * needed. Without that attempt, a lost message could make the waiter time out while the lock is kept free for
 * it.
 */
function untilLastAttemptMs({ target, remainingMs }: LockCall): number {
  const needsLastAttempt = typeOf(target).engineQueue === true && remainingMs > 2 * LAST_ATTEMPT_LEAD_MS
  return needsLastAttempt ? remainingMs - LAST_ATTEMPT_LEAD_MS : Infinity
}

/** For each call, the queue head that it saw while the lock was free, and when it first saw that head. */
const idleHeads = new WeakMap<LockCall, { readonly head: string; readonly sinceMs: number }>()

/**
 * Asks the engine to skip the head of its queue if that waiter has left a free lock unclaimed for too long.
 * Its process may have been killed, and its entry could block the queue for minutes. The engine keeps a head
 * whose channel still has a subscriber.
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

/** Sends the skip command without waiting. If it fails, a later attempt sends it again. */
function sendSkip({ clock, commands }: LockRuntime, { target }: LockCall, owner: string): void {
  const sendOptions = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive: false }
  commands
    .send({ op: 'fair.skip', name: target.name, owner }, newDelivery(), sendOptions)
    .catch(() => undefined)
}
