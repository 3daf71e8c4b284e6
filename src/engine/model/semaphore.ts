/**
 * The model of the semaphore. The state is a counter of free permits, which may be negative, plus idempotency records.
 *
 *     missing ──set, acquire with an initial value──▶ free(k) ──acquire n ≤ k──▶ free(k − n)
 *        ▲                                            │     ▲                        │
 *        └────────────────delete, expiry──────────────┘     └────────end, add────────┘
 *
 * - Each request records the amount that it added, or its outcome, so a duplicate gets the same reply and changes
 *   nothing.
 * - The operation `end` undoes an earlier request exactly once; this is how acquired permits are released.
 * - `end` then sets that request's record to `ended` (undone, or nothing to undo) or to `gone` (not undone,
 *   because the counter is missing, is not a number or would overflow). Either value makes the model reject
 *   delayed copies of the request.
 * - A wake-up carries the number of free permits, as in Redisson.
 */
import type {
  CountReply,
  SemaphoreAcquire,
  SemaphoreAcquireReply,
  SemaphoreAdd,
  SemaphoreAddReply,
  SemaphoreDelete,
  SemaphoreDeleteReply,
  SemaphoreDrain,
  SemaphoreDrainReply,
  SemaphoreEnd,
  SemaphoreEndReply,
  SemaphoreSet,
  SetReply,
} from '../operations.ts'
import {
  parseRecordedAmount,
  countOf,
  withCounter,
  ALREADY_ENDED,
  isCounterValue,
  WRONG_TYPE,
  isWrongType,
  isNonString,
  withRecord,
  recordedResult,
} from './count.ts'
import { isBlockedByReservation, RESERVED } from './reservation.ts'
import {
  withoutExpired,
  withoutValue,
  withoutWake,
  type KeyState,
  type Transition,
  type WakeMessage,
} from './state.ts'

/** Acquires permits, all or none. A duplicate of a granted attempt is granted again without taking more. */
export function acquire(
  storedState: KeyState,
  operation: SemaphoreAcquire,
  nowMs: number,
): Transition<SemaphoreAcquireReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const { permits, initial } = operation
  const count = countOf(state)
  const result = recordedResult(state, operation)
  if (result !== undefined)
    return parseRecordedAmount(result) === undefined
      ? withoutWake(state, ALREADY_ENDED)
      : withoutWake(withRecord(state, operation, { result, nowMs }), { outcome: 'granted', left: count ?? 0 })
  if (count === undefined && initial < 0) return withoutWake(state, { outcome: 'uninitialised' })
  const available = count ?? initial
  const remainingCount = available - permits
  const wakeMessageFor = (freeCount: number): WakeMessage | false =>
    count === undefined && freeCount > 0 ? createWakeMessage(freeCount) : false
  if (remainingCount < 0)
    return {
      state: count === undefined ? withCounter(state, available) : state,
      reply: { outcome: 'busy', available },
      wake: wakeMessageFor(available),
    }
  if (
    count !== undefined &&
    isBlockedByReservation(state, operation, { spare: remainingCount, idle: isIdle(state, count, initial) })
  )
    return withoutWake(state, RESERVED)
  const acquiredState = withRecord(withCounter(state, remainingCount), operation, {
    result: String(-permits),
    nowMs,
  })
  return {
    state: acquiredState,
    reply: { outcome: 'granted', left: remainingCount },
    wake: wakeMessageFor(remainingCount),
  }
}

/**
 * Estimates whether the semaphore has no holders. Only the number of free permits (`count`) is stored, so the
 * answer is a guess. It is true if `count` has reached the initial count or covers the permits that a waiter
 * has reserved. It is also true if the initial count is unknown (-1).
 */
function isIdle({ reservation }: KeyState, count: number, initialCount: number): boolean {
  return count >= Math.min(initialCount, reservation?.permits ?? 0)
}

/**
 * Undoes the change that an earlier request made to the counter, if any. Copies of that request that arrive
 * later are rejected.
 */
export function end(
  storedState: KeyState,
  operation: SemaphoreEnd,
  nowMs: number,
): Transition<SemaphoreEndReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'ended') return withoutWake(state, { outcome: 'released' })
  if (result === 'gone') return withoutWake(state, { outcome: 'gone' })
  const appliedAmount = parseRecordedAmount(result)
  const permitsToReturn = appliedAmount === undefined ? operation.permits : 0 - appliedAmount
  const endedState = withRecord(state, operation, { result: 'ended', nowMs })
  if (permitsToReturn === 0) return withoutWake(endedState, { outcome: 'marked' })
  if (isNonString(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  if (count === undefined || !isCounterValue(count + permitsToReturn))
    return withoutWake(withRecord(state, operation, { result: 'gone', nowMs }), { outcome: 'gone' })
  const wake = permitsToReturn > 0 ? createWakeMessage(count + permitsToReturn) : false
  return { state: withCounter(endedState, count + permitsToReturn), reply: { outcome: 'released' }, wake }
}

/** Adds permits, or removes them if the number is negative. */
export function add(
  storedState: KeyState,
  operation: SemaphoreAdd,
  nowMs: number,
): Transition<SemaphoreAddReply> {
  const state = withoutExpired(storedState, nowMs)
  const { permits, initial } = operation
  const result = recordedResult(state, operation)
  if (result === 'missing' || result === 'overflow') return withoutWake(state, { outcome: result })
  if (result !== undefined)
    return withoutWake(
      state,
      parseRecordedAmount(result) === undefined ? ALREADY_ENDED : { outcome: 'added' },
    )
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  if (count === undefined && initial < 0)
    return withoutWake(withRecord(state, operation, { result: 'missing', nowMs }), { outcome: 'missing' })
  const newCount = (count ?? initial) + permits
  if (!isCounterValue(newCount))
    return withoutWake(withRecord(state, operation, { result: 'overflow', nowMs }), { outcome: 'overflow' })
  const addedState = withRecord(withCounter(state, newCount), operation, { result: String(permits), nowMs })
  return { state: addedState, reply: { outcome: 'added' }, wake: createWakeMessage(newCount) }
}

/** Acquires all free permits. */
export function drain(
  storedState: KeyState,
  operation: SemaphoreDrain,
  nowMs: number,
): Transition<SemaphoreDrainReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result !== undefined) {
    const appliedAmount = parseRecordedAmount(result)
    return withoutWake(
      state,
      appliedAmount === undefined ? ALREADY_ENDED : { outcome: 'drained', permits: 0 - appliedAmount },
    )
  }
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const permits = Math.max(countOf(state) ?? operation.initial, 0)
  const nextState = permits > 0 ? withCounter(state, 0) : state
  const drainedState = withRecord(nextState, operation, { result: String(0 - permits), nowMs })
  return withoutWake(drainedState, { outcome: 'drained', permits })
}

/** Sets the counter if it does not exist. */
export function set(storedState: KeyState, operation: SemaphoreSet, nowMs: number): Transition<SetReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'set' || result === 'kept') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) !== undefined)
    return withoutWake(withRecord(state, operation, { result: 'kept', nowMs }), { outcome: 'kept' })
  const { permits, ttlMs } = operation
  const createdState = withRecord(withCounter(state, permits), operation, { result: 'set', nowMs })
  const expiresAtMs = ttlMs === 0 ? Infinity : nowMs + ttlMs
  return {
    state: { ...createdState, expiresAtMs },
    reply: { outcome: 'set' },
    wake: createWakeMessage(permits),
  }
}

/** Deletes the counter. */
export function remove(
  storedState: KeyState,
  operation: SemaphoreDelete,
  nowMs: number,
): Transition<SemaphoreDeleteReply> {
  const state = withoutExpired(storedState, nowMs)
  const result = recordedResult(state, operation)
  if (result === 'deleted' || result === 'missing') return withoutWake(state, { outcome: result })
  if (result !== undefined) return withoutWake(state, ALREADY_ENDED)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  if (countOf(state) === undefined)
    return withoutWake(withRecord(state, operation, { result: 'missing', nowMs }), { outcome: 'missing' })
  const deletedState = withRecord(withoutValue(state), operation, { result: 'deleted', nowMs })
  return { state: deletedState, reply: { outcome: 'deleted' }, wake: createWakeMessage(0) }
}

/** Reads the number of free permits. */
export function inspect(storedState: KeyState, _operation: object, nowMs: number): Transition<CountReply> {
  const state = withoutExpired(storedState, nowMs)
  if (isWrongType(state)) return withoutWake(state, WRONG_TYPE)
  const count = countOf(state)
  return withoutWake(state, count === undefined ? { outcome: 'missing' } : { outcome: 'counted', count })
}

// Builds a wake-up message that carries the number of free permits. A negative number is sent as 0, because
// Redisson's listeners fail on negative numbers.
function createWakeMessage(count: number): WakeMessage {
  const payload = String(Math.max(count, 0))
  return { hint: payload === '1' ? 'all' : 'one', payload }
}
